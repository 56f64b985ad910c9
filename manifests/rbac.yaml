apiVersion: v1
kind: ServiceAccount
metadata:
  name: redrive
  namespace: redrive-system
  labels: {app.kubernetes.io/name: redrive}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: redrive
  labels: {app.kubernetes.io/name: redrive}
rules:
# To watch the queues in all namespaces. patch is only for the finalizer of those with deletionPolicy: Delete.
- apiGroups: [redrive.dev]
  resources: [sharegroupdlqs]
  verbs: [get, list, watch, patch]
# A ConsumerGroupDLQ has no finalizer, so it needs no patch.
- apiGroups: [redrive.dev]
  resources: [consumergroupdlqs]
  verbs: [get, list, watch]
# To read the Secrets that a queue names, in its own namespace. They are never listed or watched. Remove this rule if no
# queue uses a Secret, or replace it with a Role in each namespace that does.
- apiGroups: [""]
  resources: [secrets]
  verbs: [get]
# To read the ConfigMaps that spec.payload.schemas names, in the same way.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get]
# To find the address of the Strimzi cluster in spec.kafka.strimziCluster.
- apiGroups: [kafka.strimzi.io]
  resources: [kafkas]
  verbs: [get]
# To manage a dead-letter topic's KafkaTopic for spec.topic.provisioner: KafkaTopic. Applying a new one needs both create and patch.
# list finds the KafkaTopic that manages a topic under another name. KafkaTopics are never watched.
- apiGroups: [kafka.strimzi.io]
  resources: [kafkatopics]
  verbs: [get, list, create, patch, delete]
# To detect that a namespace is being deleted while a finalizer waits for Kafka.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get]
# To watch replays and queries. delete is for old queries and for replays past their ttlSecondsAfterFinished.
- apiGroups: [redrive.dev]
  resources: [dlqreplays, dlqqueries]
  verbs: [get, list, watch, delete]
# For spec.autoReplay. These allow replays only to the source topics, and without edits.
- apiGroups: [redrive.dev]
  resources: [dlqreplays]
  verbs: [create, patch]
- apiGroups: [redrive.dev]
  resources: [sharegroupdlqs, consumergroupdlqs]
  verbs: [preview, replay, publish]
# To write statuses.
- apiGroups: [redrive.dev]
  resources: [sharegroupdlqs/status, consumergroupdlqs/status, dlqreplays/status]
  verbs: [patch]
- apiGroups: [redrive.dev]
  resources: [dlqqueries/status]
  verbs: [patch, update]
# To publish Events. patch increments the count of a repeated Event.
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: redrive
  labels: {app.kubernetes.io/name: redrive}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: redrive
subjects:
- kind: ServiceAccount
  name: redrive
  namespace: redrive-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: redrive
  namespace: redrive-system
  labels: {app.kubernetes.io/name: redrive}
rules:
# To create the Lease for leader election. A rule for create can't name the object.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
# To acquire, renew and release that Lease.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [redrive]
  verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: redrive
  namespace: redrive-system
  labels: {app.kubernetes.io/name: redrive}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: redrive
subjects:
- kind: ServiceAccount
  name: redrive
  namespace: redrive-system
