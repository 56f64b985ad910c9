# An empty section keeps its defaults. docs/how-to/install.md has examples.

image:
  # A released chart defaults to the release's image. In a checkout, build and push your own.
  repository: ""
  # Defaults to the chart's appVersion.
  tag: ""
  # Overrides the tag, for example sha256:...
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Replaces "redrive" in object names and in the label app.kubernetes.io/name.
nameOverride: ""
# The prefix of all object names. Defaults to the release name, combined with "redrive".
fullnameOverride: ""
# Added to every object, including pods.
commonLabels: {}
commonAnnotations: {}

# One replica is the leader. The others take over if it fails.
replicas: 2

# Namespaces to watch. If empty, the operator watches all namespaces and gets a ClusterRole. Otherwise it gets a Role in each listed
# namespace, which must exist. Delete Redrive's objects in such a namespace before you delete the namespace, or the deletion hangs
# (docs/how-to/troubleshooting.md). To watch all namespaces again: --set-json 'watchNamespaces=[]'.
watchNamespaces: []

# Install the CRDs with the chart, and keep them when it is uninstalled.
crds:
  install: true

# The operator's flags (redrive run --help). A missing value uses the operator's default.
operator:
  ledgerTopic: redrive.ledger
  ledgerPartitions: 8
  # ledgerReplicationFactor: 3
  # For ACLs that cover only another prefix. It cannot change once a queue has replayed.
  # transactionalIdPrefix: redrive.
  # The audiences for which a queue may have a ServiceAccount token issued as its OAuth client assertion. Never list the API server's.
  # assertionAudiences: [api://AzureADTokenExchange]
  # These replace AWS STS and AWS Glue for every queue, for example with VPC endpoints.
  # stsEndpoint: https://sts.eu-west-1.amazonaws.com
  # glueEndpoint: https://glue.eu-west-1.amazonaws.com
  requiredPrefix: dlq.
  resyncSeconds: 60
  leaseSeconds: 15
  logFormat: json
  # The log filter, for example redrive=debug. Defaults to info.
  log: ""

# Added to the operator's container and pod, in Kubernetes' own format.
extraArgs: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

serviceAccount:
  # If false, set `name` to an existing ServiceAccount. It is still granted the operator's permissions.
  create: true
  # Defaults to the prefix of the object names.
  name: ""
  annotations: {}

# Lets the operator get Secrets, which it reads only in the namespace of the object that refers to them. Set this to false if no
# object refers to a Secret, or if you grant the permission yourself.
readSecrets: true

# Lets the operator get ConfigMaps, which spec.payload.schemas requires. It reads them only in the namespace of the object that
# refers to them.
readConfigMaps: true

# Lets the operator read and write Strimzi KafkaTopics, which spec.topic.provisioner: KafkaTopic requires. Without it, the
# operator also cannot see that a KafkaTopic manages a dead-letter topic.
topicOperator:
  enabled: true

# Admission policies that require dedicated RBAC verbs to preview and replay (docs/how-to/permissions.md). Without them, any user who
# can write a DLQReplay can replay.
policies:
  enabled: true
  # Treats any ServiceAccount that may write statuses in all namespaces as the operator. Use this if a tool renames the
  # ServiceAccount after the chart is rendered.
  anyName: false

# Unlike in other sections, null or empty here means no requests and no limits.
# A higher memory limit lets more large previews and replays run at once. Without one, the operator budgets for 512Mi.
resources:
  requests: {cpu: 50m, memory: 128Mi}
  limits: {memory: 512Mi}

# Your values are merged with these. Set a field to null to remove it.
podSecurityContext:
  runAsNonRoot: true
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

# These apply to the pods of the operator and of the dashboard.
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""

# Keeps one pod running during a drain. Created only with two or more replicas.
podDisruptionBudget:
  enabled: true

# Allows ingress only to the port for probes and metrics. Egress to the API server and Kafka is not restricted.
networkPolicy:
  enabled: true
  # A service mesh delivers traffic to its own port: 4143 for Linkerd, and 15008 for Istio's ambient mode.
  extraPorts: []

# These require the Prometheus operator's CRDs. Enable only one of the two.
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

# Runs the web dashboard as a Deployment. It has no permissions of its own, and uses each user's token (docs/reference/dashboard.md).
dashboard:
  enabled: false
  # The host names that browsers use, such as redrive.example.com. localhost always works, for kubectl port-forward.
  hosts: []
  # The header in which an authenticating proxy passes the user's token.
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
  # Labels on the PrometheusRule, by which Prometheus selects it.
  labels: {}
  # Labels added to each alert.
  alertLabels: {}
  # Names of alerts to disable.
  disabled: []
  # Alert when a dead letter has been open this long.
  openForSeconds: 14400
  # Alert when retention will make an open message impossible to replay this soon.
  expiresWithinSeconds: 86400
  # Alert when a queue gains this many open messages within ten minutes.
  failureBurst: 100
  # The address of docs/monitoring.md, or of your copy. A released chart links to its own version. If empty, alerts have no link.
  runbookUrl: ""

# Adds an alert and Grafana panels for the dead letters that brokers fail to write. The brokers must export these metrics with
# files/monitoring/jmx-exporter.yaml (docs/monitoring.md).
brokerMetrics:
  enabled: false
  # Label matchers for the brokers' series, if Prometheus scrapes several Kafka clusters. Example: job="kafka-prod"
  selector: ""

# A ConfigMap for Grafana's sidecar.
grafanaDashboard:
  enabled: false
  # Defaults to the release's namespace.
  namespace: ""
  labels: {grafana_dashboard: "1"}
  annotations: {}
