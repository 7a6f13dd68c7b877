# Draining machines must leave a majority of the nodes running.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: fencekv
  namespace: fencekv
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: fencekv
