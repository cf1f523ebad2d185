# This headless Service provides DNS names for connections between nodes. It includes nodes that
# are not ready, because a node must reach the others to become ready. Its label differs from that
# of the client Service, so that a ServiceMonitor for "app: holdfast" finds each pod only once.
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
# This Service routes clients to any node that is ready.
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
