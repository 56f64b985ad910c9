# Previews the open messages, except for those that a script has already copied back to the source topic.
apiVersion: redrive.dev/v1alpha1
kind: DLQReplay
metadata:
  name: orders-after-script
  namespace: shop
spec:
  dlqRef:
    name: orders
  selection:
    skipRepublished: true
