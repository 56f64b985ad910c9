# Previews a replay of the ConsumerGroupDLQ in spring.yaml.
apiVersion: redrive.dev/v1alpha1
kind: DLQReplay
metadata:
  name: billing-first
  namespace: shop
spec:
  dlqRef:
    kind: ConsumerGroupDLQ
    name: billing
