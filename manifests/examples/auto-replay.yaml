# Replays messages that reached the delivery limit, a minute after they failed. A message that fails five more times
# is parked, and waits for a user. Applying this needs the verbs replay and publish on the queue.
apiVersion: redrive.dev/v1alpha1
kind: ShareGroupDLQ
metadata:
  name: orders
  namespace: shop
spec:
  kafka:
    bootstrapServers: kafka.shop.svc:9092
  groupId: orders
  topic:
    create: Always
  autoReplay:
    delay: 1m
    maxDelay: 1h
    maxAttempts: 5
    # Set this to true if the consumer is idempotent.
    retryUnconfirmed: false
