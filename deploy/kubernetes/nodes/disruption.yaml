# Quorum requires two of the three nodes, so allow only one eviction at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: holdfast
  labels: {app: holdfast}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: holdfast}
