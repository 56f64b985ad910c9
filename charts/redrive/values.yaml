# A section with nothing under it has its defaults. docs/how-to/install.md has examples.

image:
  # Required: there is no published image, so build and push your own.
  repository: ""
  # Absent: the chart's appVersion.
  tag: ""
  # Wins over the tag: sha256:...
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# In place of "redrive" in names and in the label app.kubernetes.io/name.
nameOverride: ""
# What the names of all objects begin with. Absent: the release's name, with "redrive" in it.
fullnameOverride: ""
# For every object, pods included.
commonLabels: {}
commonAnnotations: {}

# One acts, by a Lease; the others take over when it goes.
replicas: 2

# Namespaces whose ShareGroupDLQs and DLQReplays are worked on. None: all of them, which takes a ClusterRole. Named ones must
# exist, and get a Role each; then there is no ClusterRole for the operator. Before one of them is deleted, delete the objects
# there, or it hangs (docs/how-to/replay.md, "Cleaning up"). Back to all of them: --set-json 'watchNamespaces=[]'.
watchNamespaces: []

# Install the CRDs with the chart, and keep them when it is uninstalled.
crds:
  install: true

# The operator's flags (redrive run --help). Absent: the operator's own default.
operator:
  ledgerTopic: redrive.ledger
  ledgerPartitions: 8
  # ledgerReplicationFactor: 3
  requiredPrefix: dlq.
  resyncSeconds: 60
  leaseSeconds: 15
  logFormat: json
  # What is logged: redrive=debug for more. Absent: info.
  log: ""

# Added to the operator's container and pod, as Kubernetes writes them.
extraArgs: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

serviceAccount:
  # With false, name one that exists. It still gets the operator's rights.
  create: true
  # Absent: the release's name.
  name: ""
  annotations: {}

# Secrets with credentials for Kafka are read in the namespaces of the objects that name them. Set to false where no object names
# one, or where you give that right yourself.
readSecrets: true

# The right to write Strimzi's KafkaTopics, which spec.topic.provisioner: KafkaTopic needs.
topicOperator:
  enabled: true

# Who may preview and replay is decided by verbs of their own (docs/how-to/permissions.md), by admission policies of the API server. Without
# them, who may write a DLQReplay may replay.
policies:
  enabled: true
  # Whoever may write statuses in all namespaces is taken for the operator, whatever its ServiceAccount is called: for manifests
  # that are changed after they were rendered.
  anyName: false

# Unlike other sections, null or empty means no requests and no limits.
resources:
  requests: {cpu: 50m, memory: 128Mi}
  limits: {memory: 512Mi}

# Yours are merged with these. Set a field to null to remove it.
podSecurityContext:
  runAsNonRoot: true
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""

# Keeps one of the pods through a drain; made where there are at least two.
podDisruptionBudget:
  enabled: true

# Lets in only what comes for the probes and figures. What the operator asks itself (the API server, Kafka) is not limited.
networkPolicy:
  enabled: true

# For the Prometheus operator, whose CRDs must be there. Enable one of the two.
serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}
  relabelings: []
  metricRelabelings: []
podMonitor:
  enabled: false
  interval: 30s
  labels: {}
  relabelings: []
  metricRelabelings: []

# The web dashboard as a Deployment. It has no rights of its own: it acts with each user's token (docs/reference/dashboard.md).
dashboard:
  enabled: false
  # The names by which browsers reach it, like redrive.example.com. localhost always works, for kubectl port-forward.
  hosts: []
  # The header in which a login proxy brings the user's token.
  tokenHeader: Authorization
  # Shown on each page.
  clusterName: ""
  replicas: 1
  resources:
    requests: {cpu: 20m, memory: 64Mi}
    limits: {memory: 256Mi}

# Alerts, for the Prometheus operator (docs/monitoring.md).
prometheusRule:
  enabled: false
  # Of the PrometheusRule, by which Prometheus finds it.
  labels: {}
  # Of each alert.
  alertLabels: {}
  # Names of alerts to leave out.
  disabled: []
  # Alert when a dead letter has been open this long.
  openForSeconds: 14400
  # Alert when retention will delete an open dead letter this soon.
  expiresWithinSeconds: 86400
  runbookUrl: https://github.com/redrive/redrive/blob/main/docs/monitoring.md

# A ConfigMap for Grafana's sidecar.
grafanaDashboard:
  enabled: false
  # Absent: the release's.
  namespace: ""
  labels: {grafana_dashboard: "1"}
  annotations: {}
