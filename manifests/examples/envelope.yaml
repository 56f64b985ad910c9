# An application that wraps each failed message in JSON, such as:
#   {"source": {"topic": "orders", "partition": 0, "offset": 17}, "key": "order-1", "payload": "eyJpZCI6MX0=", "error": "no IBAN"}
# Applying this also needs the verb publish on all targettopics.
apiVersion: redrive.dev/v1alpha1
kind: ConsumerGroupDLQ
metadata:
  name: invoicer
  namespace: shop
spec:
  kafka:
    bootstrapServers: kafka.shop.svc:9092
  groupId: invoicer
  topic:
    name: orders.dlq
  format: Custom
  custom:
    envelope:
      topic: .source.topic
      partition: .source.partition
      offset: .source.offset
      key: {path: .key, encoding: String}
      value: {path: .payload, encoding: Base64}
      errorMessage: .error
    # The envelope has the key and the value unchanged, but no headers.
    copy: ExactPayload
