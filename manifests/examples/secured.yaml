# A dead-letter queue on a cluster with TLS and SCRAM. Create the Secrets first:
#   kubectl create secret generic kafka-ca --from-file=ca.crt
#   kubectl create secret generic redrive-user --from-literal=username=redrive --from-literal=password=...
apiVersion: redrive.dev/v1alpha1
kind: ShareGroupDLQ
metadata:
  name: orders
spec:
  kafka:
    bootstrapServers: kafka.example:9093
    tls:
      caSecret: {name: kafka-ca}
    sasl:
      mechanism: SCRAM-SHA-512
      secret: {name: redrive-user}
  groupId: orders
  topic:
    create: Always
