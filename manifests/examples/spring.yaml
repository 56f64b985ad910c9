# The dead letters that a Spring Kafka service with the consumer group "billing" writes to orders-dlt.
# Applying this needs the verb read on the deadlettertopics named orders-dlt.
apiVersion: redrive.dev/v1alpha1
kind: ConsumerGroupDLQ
metadata:
  name: billing
  namespace: shop
spec:
  kafka:
    bootstrapServers: kafka.shop.svc:9092
  groupId: billing
  topic:
    name: orders-dlt
  # For DeadLetterPublishingRecoverer. Use SpringRetryTopics for @RetryableTopic.
  format: Spring
