apiVersion: apps/v1
kind: Deployment
metadata:
  name: redrive
  namespace: redrive-system
  labels: {app.kubernetes.io/name: redrive}
spec:
  # One acts, by a Lease; the other takes over when it goes.
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/name: redrive}
  template:
    metadata:
      labels: {app.kubernetes.io/name: redrive}
    spec:
      serviceAccountName: redrive
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      # Not both on one node, where there are others.
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels: {app.kubernetes.io/name: redrive}
      containers:
      - name: redrive
        image: redrive
        args: [run, --log-format=json]
        ports:
        - {name: http, containerPort: 8080}
        livenessProbe:
          httpGet: {path: /healthz, port: http}
          periodSeconds: 10
          # A restart interrupts replays, so a pod that is only short of processor time gets longer than the default second.
          timeoutSeconds: 5
        # Ready: the CRDs are there and the API server answers. Kafka plays no part, and neither does who leads.
        readinessProbe:
          httpGet: {path: /readyz, port: http}
          periodSeconds: 5
        resources:
          requests: {cpu: 50m, memory: 128Mi}
          limits: {memory: 512Mi}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
