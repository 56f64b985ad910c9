# A dead-letter queue on a Strimzi cluster in the namespace "kafka". The cluster's owner must allow this namespace:
#   kubectl -n kafka annotate kafka my-cluster redrive.dev/allowed-namespaces=shop
apiVersion: redrive.dev/v1alpha1
kind: ShareGroupDLQ
metadata:
  name: orders
spec:
  kafka:
    strimziCluster: {name: my-cluster, namespace: kafka, listener: tls}
    sasl:
      mechanism: SCRAM-SHA-512
      secret: {name: redrive}    # in this namespace
  groupId: orders
  topic:
    create: Always
