apiVersion: redrive.dev/v1alpha1
kind: ShareGroupDLQ
metadata:
  name: oauth
spec:
  kafka:
    bootstrapServers: kafka.example:9093
    tls: {}
    sasl:
      mechanism: OAUTHBEARER
      secret:
        name: redrive-client
        usernameKey: client-id
        passwordKey: client-secret
      oauth:
        tokenEndpoint: https://sso.example/realms/kafka/protocol/openid-connect/token
        scope: kafka
  groupId: orders
  topic:
    create: Always
---
apiVersion: redrive.dev/v1alpha1
kind: DLQReplay
metadata:
  name: preview
spec:
  dlqRef:
    name: orders
---
apiVersion: redrive.dev/v1alpha1
kind: DLQReplay
metadata:
  name: replay-to-scratch
spec:
  dlqRef:
    name: orders
  selection:
    limit: 10
  target:
    topic: orders-scratch
  strategy: AllAtOnce
---
apiVersion: redrive.dev/v1alpha1
kind: ShareGroupDLQ
metadata:
  name: secured
spec:
  kafka:
    bootstrapServers: kafka.example:9093
    tls:
      caSecret:
        name: kafka-ca
    sasl:
      mechanism: SCRAM-SHA-512
      secret:
        name: redrive-user
  groupId: orders
  topic:
    create: Always
---
apiVersion: redrive.dev/v1alpha1
kind: ShareGroupDLQ
metadata:
  name: sharegroupdlq
spec:
  kafka:
    bootstrapServers: kafka.shop.svc:9092
  groupId: orders
  topic:
    create: Always
  groupConfig:
    share.auto.offset.reset: earliest
---
apiVersion: redrive.dev/v1alpha1
kind: ShareGroupDLQ
metadata:
  name: strimzi
spec:
  kafka:
    strimziCluster:
      name: my-cluster
      listener: tls
    sasl:
      mechanism: SCRAM-SHA-512
      secret:
        name: redrive
  groupId: orders
  topic:
    provisioner: KafkaTopic
    create: Always
    partitions: 3
    replicationFactor: 3
