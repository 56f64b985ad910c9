# Hides card numbers and email addresses from everyone who reads this queue's messages, and makes every edit wait for a
# second person. Replays still send the true values.
apiVersion: redrive.dev/v1alpha1
kind: ShareGroupDLQ
metadata:
  name: payments
  namespace: shop
spec:
  kafka:
    bootstrapServers: kafka.shop.svc:9092
  groupId: payments
  topic:
    create: Always
  payload:
    mask:
    - pattern: CardNumber
      keepLast: 4
    - pattern: Email
    - field: pan
      keepLast: 4
  approval:
    required: Edits
