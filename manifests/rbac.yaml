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
# To know what is declared, in every namespace. patch: the finalizer of those with deletionPolicy: Delete. Nothing else of
# them is written, but for their status.
- apiGroups: [redrive.dev]
  resources: [sharegroupdlqs]
  verbs: [get, list, watch, patch]
# To connect to Kafka as ShareGroupDLQs say: by the name that spec.kafka has, in the object's own namespace. Never listed, never
# watched. Where no spec.kafka names a Secret this rule can go; or give it in single namespaces, by a Role.
- apiGroups: [""]
  resources: [secrets]
  verbs: [get]
# To find the address of a Strimzi cluster, where spec.kafka.strimziCluster names one.
- apiGroups: [kafka.strimzi.io]
  resources: [kafkas]
  verbs: [get]
# To make, look at, change and delete the KafkaTopic of a dead-letter topic, by its name, where spec.topic.provisioner is
# KafkaTopic. create and patch: both are needed to apply one that is not there. Never listed, never watched.
- apiGroups: [kafka.strimzi.io]
  resources: [kafkatopics]
  verbs: [get, create, patch, delete]
# To know whether the namespace goes of an object that waits for Kafka to be deleted.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get]
# To know what is asked for. delete: what has outlived its ttlSecondsAfterFinished, and old queries.
- apiGroups: [redrive.dev]
  resources: [dlqreplays, dlqqueries]
  verbs: [get, list, watch, delete]
# To tell what was found and done.
- apiGroups: [redrive.dev]
  resources: [sharegroupdlqs/status, dlqreplays/status]
  verbs: [patch]
- apiGroups: [redrive.dev]
  resources: [dlqqueries/status]
  verbs: [patch, update]
# To tell the main turns in the object's namespace. patch: the same again counts up one Event.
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
# To make the Lease that decides which process acts. A rule for create can't name the object.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
# To take, renew and give back that one Lease.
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
