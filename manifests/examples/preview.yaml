# Previews a replay of all open messages. A preview changes nothing.
# Its status ends with the command that starts it: kubectl -n shop describe dlqreplay orders-first
apiVersion: redrive.dev/v1alpha1
kind: DLQReplay
metadata:
  name: orders-first
  namespace: shop
spec:
  dlqRef:
    name: orders
