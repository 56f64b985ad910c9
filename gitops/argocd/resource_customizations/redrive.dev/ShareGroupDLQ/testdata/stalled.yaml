apiVersion: redrive.dev/v1alpha1
kind: ShareGroupDLQ
metadata: {name: orders, namespace: shop, generation: 1}
spec:
  groupId: orders
  kafka: {bootstrapServers: "kafka:9092"}
status:
  observedGeneration: 1
  conditions:
  - {type: Ready, status: "False", reason: ResourceConflict, message: another one has the group}
  - {type: Stalled, status: "True", reason: ResourceConflict, message: another one has the group}
