apiVersion: redrive.dev/v1alpha1
kind: DLQReplay
metadata: {name: orders, namespace: shop, generation: 1}
spec:
  dlqRef: {name: orders}
  action: Replay
  suspend: false
  cancel: true
status:
  observedGeneration: 1
  conditions:
  - {type: Succeeded, status: "Unknown", reason: Sending, message: step 2}
  - {type: Reconciling, status: "True", reason: Sending, message: step 2}
