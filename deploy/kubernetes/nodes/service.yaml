# DNS names for connections between nodes. Nodes that are not ready have one too, since
# they need the others to become ready. The label differs from that of the other Service, so
# that a ServiceMonitor for app: holdfast finds each pod once.
apiVersion: v1
kind: Service
metadata:
  name: holdfast-nodes
  labels: {app: holdfast-nodes}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: holdfast}
  ports:
    - {name: http, port: 3000, targetPort: http}
    - {name: peer, port: 7000, targetPort: peer}
---
# For clients: any node that can serve.
apiVersion: v1
kind: Service
metadata:
  name: holdfast
  labels: {app: holdfast}
spec:
  selector: {app: holdfast}
  ports:
    - {name: http, port: 3000, targetPort: http}
    # Accepts connections only if REDIS_LISTEN is set in statefulset.yaml.
    - {name: redis, port: 6380, targetPort: redis}
