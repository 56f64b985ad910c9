apiVersion: redrive.dev/v1alpha1
kind: ConsumerGroupDLQ
metadata: {name: billing, namespace: shop, generation: 1}
spec:
  groupId: billing
  topic: {name: orders-dlt}
  format: Spring
  kafka: {bootstrapServers: "kafka:9092"}
status:
  observedGeneration: 1
  conditions:
  - {type: Ready, status: "False", reason: FormatMismatch, message: the records have format Connect}
  - {type: Stalled, status: "True", reason: FormatMismatch, message: the records have format Connect}
