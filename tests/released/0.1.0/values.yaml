image:
  repository: redrive
  tag: 0.1.0
  digest: ''
  pullPolicy: IfNotPresent
imagePullSecrets:
- name: pull
replicas: 2
watchNamespaces:
- shop
crds:
  install: true
operator:
  ledgerTopic: redrive.ledger
  ledgerPartitions: 8
  requiredPrefix: dlq.
  resyncSeconds: 60
  leaseSeconds: 15
  logFormat: json
  log: debug
  ledgerReplicationFactor: 3
serviceAccount:
  name: ''
  annotations: {}
readSecrets: true
policies:
  enabled: true
  anyName: false
resources:
  requests:
    cpu: 50m
    memory: 128Mi
  limits:
    memory: 512Mi
podAnnotations:
  team: shop
podLabels:
  team: shop
nodeSelector:
  disk: ssd
tolerations:
- key: spot
affinity: {}
priorityClassName: high
podDisruptionBudget:
  enabled: true
networkPolicy:
  enabled: true
serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}
