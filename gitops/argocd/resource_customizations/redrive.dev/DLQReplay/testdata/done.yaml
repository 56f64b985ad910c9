apiVersion: redrive.dev/v1alpha1
kind: DLQReplay
metadata: {name: orders, namespace: shop, generation: 1}
spec:
  dlqRef: {name: orders}
  action: Replay
status:
  observedGeneration: 1
  conditions:
  - {type: Succeeded, status: "True", reason: AllSettled, message: all 40 are done}
  - {type: Finished, status: "True", reason: AllSettled, message: all 40 are done}
