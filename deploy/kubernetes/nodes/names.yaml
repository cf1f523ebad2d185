# Tells kustomize that the variables SERVICE and SET contain the names of other objects, so that it
# applies a namePrefix to them too.
nameReference:
  - kind: Service
    version: v1
    fieldSpecs: [{path: spec/template/spec/containers/env/value, kind: StatefulSet}]
  - kind: StatefulSet
    group: apps
    fieldSpecs: [{path: spec/template/spec/containers/env/value, kind: StatefulSet}]
