# A dead-letter queue on the Strimzi cluster my-cluster, whose Topic Operator creates the topic. This object and the KafkaUser from
# kafkauser.yaml go into the namespace of the Kafka resource.
apiVersion: redrive.dev/v1alpha1
kind: ShareGroupDLQ
metadata:
  name: orders
spec:
  kafka:
    strimziCluster: {name: my-cluster, listener: tls}
    sasl:
      mechanism: SCRAM-SHA-512
      secret: {name: redrive}
  groupId: orders
  topic:
    provisioner: KafkaTopic
    # Without this, the topic is created only if the brokers auto-create dead-letter topics, which is off by default.
    create: Always
    partitions: 3
    replicationFactor: 3
