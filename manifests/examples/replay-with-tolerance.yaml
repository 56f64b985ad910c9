# Previews a replay that continues although a few messages are dead-lettered again, for a queue that holds some malformed
# messages. It stops if more than 5% return, or if a whole step does. Otherwise it succeeds as WithinTolerance, and the
# returned messages stay open. Its status ends with the command that starts it.
apiVersion: redrive.dev/v1alpha1
kind: DLQReplay
metadata:
  name: orders-tolerant
  namespace: shop
spec:
  dlqRef:
    name: orders
  canary:
    maxReturned: 5%
