# Gives each pod the name grid-N.grid.shop.svc, and has the EndpointSlices that the members watch.
apiVersion: v1
kind: Service
metadata:
  name: grid
  namespace: shop
spec:
  clusterIP: None
  # A member is ready only once it has found the others, so DNS must have its name before that.
  publishNotReadyAddresses: true
  selector:
    app: grid
  ports:
    - name: grid
      port: 7420
