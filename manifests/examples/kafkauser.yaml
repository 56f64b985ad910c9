# The Kafka user for strimzi.yaml, with the ACLs from docs/how-to/connections.md for a share group "orders" that reads the topic
# "orders". Create it in the namespace of the Kafka resource, whose spec.kafka.authorization must have type: simple.
apiVersion: kafka.strimzi.io/v1        # v1beta2 before Strimzi 0.49
kind: KafkaUser
metadata:
  name: redrive
  labels:
    strimzi.io/cluster: my-cluster
spec:
  authentication:
    type: scram-sha-512
  authorization:
    type: simple
    acls:
    - resource: {type: cluster}
      operations: [Describe, DescribeConfigs]
    - resource: {type: group, name: "*", patternType: literal}
      operations: [Describe, DescribeConfigs]
    - resource: {type: group, name: orders, patternType: literal}
      operations: [AlterConfigs]
    - resource: {type: topic, name: dlq., patternType: prefix}
      operations: [Create, Describe, DescribeConfigs, AlterConfigs, Read]
    - resource: {type: topic, name: orders, patternType: literal}
      operations: [Describe, DescribeConfigs, Read, Write]
    - resource: {type: topic, name: redrive.ledger, patternType: literal}
      operations: [Create, Describe, DescribeConfigs, Read, Write]
    - resource: {type: transactionalId, name: redrive., patternType: prefix}
      operations: [Describe, Write]
