# A three-node cluster. Use this command for the first deployment and after every change:
#
#   kubectl apply -k deploy/kubernetes/nodes
resources:
  - service.yaml
  - statefulset.yaml
  - disruption.yaml
configurations:
  - names.yaml
images:
  # Set newName to the image in your registry, such as registry.example.com/holdfast. Use a new
  # tag for every build, because a machine does not pull a tag that it already has. Keep the
  # quotes, so that a numeric tag is read as a string.
  - name: holdfast
    newName: holdfast
    newTag: "latest"
