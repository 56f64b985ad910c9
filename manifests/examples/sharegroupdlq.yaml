# The dead letters of the share group "orders" are kept in the topic dlq.orders.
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
    # Without it the topic is made only while the brokers create dead-letter topics by themselves, which by default they don't.
    create: Always
  groupConfig:
    # The group's first consumer begins at the oldest record. By default it would skip what was sent before it came.
    share.auto.offset.reset: earliest
    # Replays are sent in transactions. Without this, kafka-console-share-consumer.sh stalls after the first.
    share.isolation.level: read_committed
