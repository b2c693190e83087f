# Lets the pods list and watch EndpointSlices in their namespace, and nothing else.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: grid
  namespace: shop
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: grid
  namespace: shop
rules:
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: grid
  namespace: shop
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: grid
subjects:
  - kind: ServiceAccount
    name: grid
    namespace: shop
