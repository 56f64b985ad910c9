# An application that reads several topics, and dead-letters only each value. Redrive finds the record with that value, and
# replays it to its own topic with its key and headers.
# Applying this also needs the verb publish on all targettopics.
apiVersion: redrive.dev/v1alpha1
kind: ConsumerGroupDLQ
metadata:
  name: payouts
  namespace: shop
spec:
  kafka:
    bootstrapServers: kafka.shop.svc:9092
  groupId: payouts
  topic:
    name: payouts.dlq
  format: Custom
  custom: {}
  findOriginals: true
