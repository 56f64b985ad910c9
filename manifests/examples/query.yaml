# How many messages are open, and why did they fail? The operator deletes this a minute after its answer:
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
