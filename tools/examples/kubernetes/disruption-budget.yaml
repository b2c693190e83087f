# Evictions take one member at a time, so the voters keep their majority.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: grid
  namespace: shop
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: grid
