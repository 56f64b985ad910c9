apiVersion: redrive.dev/v1alpha1
kind: DLQReplay
metadata: {name: orders, namespace: shop, generation: 1}
spec:
  dlqRef: {name: orders}
  action: Replay
status:
  observedGeneration: 1
  conditions:
  - {type: Succeeded, status: "False", reason: MessagesReturned, message: 3 came back}
  - {type: Finished, status: "True", reason: MessagesReturned, message: 3 came back}
  - {type: Stalled, status: "True", reason: MessagesReturned, message: 3 came back}
