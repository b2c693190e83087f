# The first three pods vote. Further replicas come and go without a change of this file's options.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: grid
  namespace: shop
spec:
  serviceName: grid
  replicas: 3
  # No pod is ready before a majority of the voters runs, so they must start together. By default,
  # Kubernetes starts the second pod only when the first is ready.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app: grid
  template:
    metadata:
      labels:
        app: grid
    spec:
      serviceAccountName: grid
      # The drain's 30 s, and the few seconds in which a member hands its names and the directory over.
      terminationGracePeriodSeconds: 45
      # Spreads the pods, so that the loss of one machine takes only one voter where there are three machines.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app: grid
      containers:
        - name: grid
          image: gridnode  # yours: gridnode, or a program that reads the same flags
          imagePullPolicy: IfNotPresent  # for an image without a tag, the default ignores a local copy
          args:
            - --cluster=shop
            - --local=$(POD_NAME).grid.shop.svc:7420
            - --listen=:7420
            - --admin=:7421
            - --peer=kubernetes://shop/grid
            - --voter=grid-0.grid.shop.svc:7420
            - --voter=grid-1.grid.shop.svc:7420
            - --voter=grid-2.grid.shop.svc:7420
            - --token-file=/etc/grid/token
            - --admin-token-file=/etc/grid/admin-token
            - --io-threads=0  # one per core
            - --drain-timeout=30s
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
          ports:
            - name: grid
              containerPort: 7420
            - name: admin
              containerPort: 7421
          readinessProbe:
            httpGet:
              path: /readyz
              port: admin
            periodSeconds: 2
          livenessProbe:
            httpGet:
              path: /healthz
              port: admin
          volumeMounts:
            - name: tokens
              mountPath: /etc/grid
              readOnly: true
      volumes:
        - name: tokens
          secret:
            secretName: grid
