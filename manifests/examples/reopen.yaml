# Undoes the dismissal orders-x7k2p, without sending anything. Remove action to see a preview first.
apiVersion: redrive.dev/v1alpha1
kind: DLQReplay
metadata:
  name: orders-reopen
  namespace: shop
spec:
  dlqRef:
    name: orders
  action: Dismiss
  reopen: true
  reason: dismissed by mistake
  selection:
    dismissedBy: orders-x7k2p
