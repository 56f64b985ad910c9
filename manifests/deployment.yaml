apiVersion: apps/v1
kind: Deployment
metadata:
  name: redrive
  namespace: redrive-system
  labels: {app.kubernetes.io/name: redrive}
spec:
  # One replica is the leader. The other takes over if it fails.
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
      # Prefer different nodes for the replicas.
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
          # A restart interrupts replays, so a CPU-starved pod gets longer than the default of one second.
          timeoutSeconds: 5
        # A pod is ready when the CRDs exist and the API server responds, regardless of Kafka and of leadership.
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
