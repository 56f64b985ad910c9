# Generated from values.yaml by `make crds`.
image:
  repository: ""
  tag: ""
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []
nameOverride: ""
fullnameOverride: ""
commonLabels: {}
commonAnnotations: {}
replicas: 2
watchNamespaces: []
crds:
  install: true
operator:
  ledgerTopic: redrive.ledger
  ledgerPartitions: 8
  requiredPrefix: dlq.
  resyncSeconds: 60
  leaseSeconds: 15
  logFormat: json
  log: ""
extraArgs: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
serviceAccount:
  create: true
  name: ""
  annotations: {}
readSecrets: true
readConfigMaps: true
topicOperator:
  enabled: true
policies:
  enabled: true
  anyName: false
resources:
  requests: {cpu: 50m, memory: 128Mi}
  limits: {memory: 512Mi}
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
podDisruptionBudget:
  enabled: true
networkPolicy:
  enabled: true
  extraPorts: []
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
dashboard:
  enabled: false
  hosts: []
  tokenHeader: Authorization
  clusterName: ""
  replicas: 1
  resources:
    requests: {cpu: 20m, memory: 64Mi}
    limits: {memory: 256Mi}
prometheusRule:
  enabled: false
  labels: {}
  alertLabels: {}
  disabled: []
  openForSeconds: 14400
  expiresWithinSeconds: 86400
  failureBurst: 100
  runbookUrl: ""
brokerMetrics:
  enabled: false
  selector: ""
grafanaDashboard:
  enabled: false
  namespace: ""
  labels: {grafana_dashboard: "1"}
  annotations: {}
