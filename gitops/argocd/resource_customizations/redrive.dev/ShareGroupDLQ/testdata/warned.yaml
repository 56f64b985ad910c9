apiVersion: redrive.dev/v1alpha1
kind: ShareGroupDLQ
metadata: {name: orders, namespace: shop, generation: 1}
spec:
  groupId: orders
  kafka: {bootstrapServers: "kafka:9092"}
status:
  observedGeneration: 1
  conditions:
  - {type: Ready, status: "True", reason: Ready, message: dead letters go to dlq.orders}
  - {type: Degraded, status: "True", reason: RetentionBelowSource, message: the source keeps messages longer}
