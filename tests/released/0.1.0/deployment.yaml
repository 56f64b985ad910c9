apiVersion: apps/v1
kind: Deployment
metadata:
  name: dead-redrive
  namespace: default
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: redrive
      app.kubernetes.io/instance: dead
  template:
    metadata:
      labels:
        app.kubernetes.io/name: redrive
        app.kubernetes.io/instance: dead
        team: shop
      annotations:
        team: shop
    spec:
      serviceAccountName: dead-redrive
      imagePullSecrets:
      - name: pull
      priorityClassName: high
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: redrive
            app.kubernetes.io/instance: dead
      nodeSelector:
        disk: ssd
      tolerations:
      - key: spot
      containers:
      - name: redrive
        image: redrive:0.1.0
        imagePullPolicy: IfNotPresent
        args:
        - run
        - --lease-name=dead-redrive
        - --namespaces=shop
        - --lease-seconds=15
        - --ledger-partitions=8
        - --ledger-replication-factor=3
        - --ledger-topic=redrive.ledger
        - --log-format=json
        - --resync-seconds=60
        - --required-prefix=dlq.
        env:
        - name: RUST_LOG
          value: debug
        ports:
        - name: http
          containerPort: 8080
        livenessProbe:
          httpGet:
            path: /healthz
            port: http
          periodSeconds: 10
        readinessProbe:
          httpGet:
            path: /readyz
            port: http
          periodSeconds: 5
        resources:
          limits:
            memory: 512Mi
          requests:
            cpu: 50m
            memory: 128Mi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop:
            - ALL
