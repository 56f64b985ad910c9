apiVersion: redrive.dev/v1alpha1
kind: DLQReplay
metadata: {name: orders, namespace: shop, generation: 1}
spec:
  dlqRef: {name: orders}
  action: Replay
  previewToken: pv1-0123456789abcdef0123
status:
  observedGeneration: 1
  conditions:
  - {type: Succeeded, status: "Unknown", reason: AwaitingReplay, message: 40 messages}
  preview:
    token: pv1-0123456789abcdef0123
    messages: 40
