# Restores a backup into the volume of holdfast-0, which then starts a new cluster:
#
#   kubectl delete statefulset holdfast
#   kubectl delete pvc --selector app=holdfast # deletes the data of all nodes
#   kubectl apply -k deploy/kubernetes/restore
#   kubectl rollout status statefulset/holdfast
#   kubectl attach -i holdfast-0 <locks.backup
#   kubectl delete statefulset holdfast
#
# Wait for the longest TTL that your programs use, so that locks granted after the backup expire.
# Stop the programs that hold Redis locks without a TTL, because those locks never expire.
# Then apply deploy/kubernetes/tls/nodes or deploy/kubernetes/nodes, as for the first deployment.
resources:
  - ../nodes
patches:
  - target: {kind: StatefulSet, name: holdfast}
    patch: |
      apiVersion: apps/v1
      kind: StatefulSet
      metadata:
        name: holdfast
      spec:
        replicas: 1
        template:
          spec:
            containers:
              - name: holdfast
                args: [restore, "-", --data-dir, /data]
                stdin: true
                stdinOnce: true
                lifecycle: null
                livenessProbe: null
                readinessProbe: null
