# A share group whose consumers write their own dead letters, with the position in headers. This works from Kafka 4.2.
# Applying this also needs the verb publish on all targettopics.
apiVersion: redrive.dev/v1alpha1
kind: ConsumerGroupDLQ
metadata:
  name: thumbnails
  namespace: shop
spec:
  kafka:
    bootstrapServers: kafka.shop.svc:9092
  groupId: thumbnails
  topic:
    name: thumbnails.dlq
  format: Custom
  custom:
    topic: {header: topic}
    partition: {header: partition}
    offset: {header: offset}
