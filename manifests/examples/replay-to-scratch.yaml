# Previews sending the ten oldest dead letters to another topic for inspection, all at once and without a canary. Its status
# ends with the command that starts it.
# The topic must exist. To try a fix there with a canary, omit strategy and set target.groupId to the share group that reads the
# topic. That group needs its own dead-letter topic, so that Redrive can see failures.
apiVersion: redrive.dev/v1alpha1
kind: DLQReplay
metadata:
  name: orders-scratch
  namespace: shop
spec:
  dlqRef:
    name: orders
  selection:
    limit: 10
  target:
    topic: orders-scratch
  strategy: AllAtOnce
