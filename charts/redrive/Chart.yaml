apiVersion: v2
name: redrive
description: Operator for the dead-letter queues of Kafka share groups and consumer groups, and for replaying dead letters safely
type: application
version: 0.5.0
appVersion: 0.5.0
# The chart relies on CEL rules in CRDs and on ValidatingAdmissionPolicy.
kubeVersion: ">=1.30.0-0"
keywords: [kafka, dead-letter-queue, share-groups, spring-kafka, kafka-connect, kafka-streams, operator]
annotations:
  artifacthub.io/license: Apache-2.0
  artifacthub.io/operator: "true"
  artifacthub.io/operatorCapabilities: Seamless Upgrades
  artifacthub.io/crds: |
    - kind: ShareGroupDLQ
      version: v1alpha1
      name: sharegroupdlqs.redrive.dev
      displayName: Dead-letter queue of a share group
      description: Declares one share group's dead-letter topic
    - kind: ConsumerGroupDLQ
      version: v1alpha1
      name: consumergroupdlqs.redrive.dev
      displayName: Dead-letter queue of a consumer group
      description: Observes a dead-letter topic that an application writes
    - kind: DLQReplay
      version: v1alpha1
      name: dlqreplays.redrive.dev
      displayName: Replay of dead letters
      description: Previews a replay, then runs exactly what was previewed
    - kind: DLQQuery
      version: v1alpha1
      name: dlqqueries.redrive.dev
      displayName: Query of dead letters
      description: Lists, counts or shows dead letters without changing them
