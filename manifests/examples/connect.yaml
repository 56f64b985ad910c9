# The dead letters of the sink connector "warehouse". Set errors.deadletterqueue.context.headers.enable=true in the connector.
# Without those headers a dead letter does not say where it came from, and each replay must name its target.
apiVersion: redrive.dev/v1alpha1
kind: ConsumerGroupDLQ
metadata:
  name: warehouse
  namespace: shop
spec:
  kafka:
    bootstrapServers: kafka.shop.svc:9092
  groupId: connect-warehouse
  topic:
    # The connector's errors.deadletterqueue.topic.name.
    name: warehouse-dlq
  format: Connect
  # The workers' offset.flush.interval.ms, in seconds. A replay's step can take this long to settle.
  commitIntervalSeconds: 60
