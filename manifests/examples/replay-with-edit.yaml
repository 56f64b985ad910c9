# Previews a replay that corrects a lowercase currency in each message, whether it is JSON, Avro or Protobuf. The status counts
# the messages that change, stay the same and cannot be edited. Starting it requires the verb edit, which the role
# redrive-editor has.
apiVersion: redrive.dev/v1alpha1
kind: DLQReplay
metadata:
  name: orders-currency
  namespace: shop
spec:
  dlqRef:
    name: orders
  selection:
    where:
    - .total.currency == "chf"
  edit:
    rules:
    - .total.currency |= ascii_upcase
    setHeaders:
    - name: fixed-in
      value: PAY-2291
