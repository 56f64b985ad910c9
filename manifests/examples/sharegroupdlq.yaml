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
    # Without this, the topic is created only if the brokers auto-create dead-letter topics, which is off by default.
    create: Always
  groupConfig:
    # The group's first consumer starts at the oldest record. By default it would skip everything produced before it joined.
    share.auto.offset.reset: earliest
