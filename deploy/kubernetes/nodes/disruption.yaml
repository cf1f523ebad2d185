# Quorum requires two of the three nodes, so allow only one eviction at a time. The budget does not
# restrain a rollout; see docs/kubernetes.md#upgrade.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: holdfast
  labels: {app: holdfast}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: holdfast}
