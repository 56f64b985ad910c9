apiVersion: redrive.dev/v1alpha1
kind: DLQReplay
metadata: {name: orders, namespace: shop, generation: 1}
spec:
  dlqRef: {name: orders}
status:
  observedGeneration: -1
