# Counts the open messages by cause. The operator deletes the query one minute after it has written the result:
# kubectl -n shop get dlqquery orders-causes -o jsonpath={.status.answer}
apiVersion: redrive.dev/v1alpha1
kind: DLQQuery
metadata:
  name: orders-causes
  namespace: shop
spec:
  dlqRef:
    name: orders
  groups: {}
