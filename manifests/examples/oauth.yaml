# A dead-letter queue on a cluster with TLS and OAuth (OAUTHBEARER with client credentials).
apiVersion: v1
kind: Secret
metadata:
  name: redrive-client
type: Opaque
stringData:
  client-id: redrive
  client-secret: change-me
---
apiVersion: redrive.dev/v1alpha1
kind: ShareGroupDLQ
metadata:
  name: orders
spec:
  kafka:
    bootstrapServers: kafka.example:9093
    tls: {}
    sasl:
      mechanism: OAUTHBEARER
      secret: {name: redrive-client, usernameKey: client-id, passwordKey: client-secret}
      oauth:
        tokenEndpoint: https://sso.example/realms/kafka/protocol/openid-connect/token
        scope: kafka
  groupId: orders
  topic:
    # Without this, the topic is created only if the brokers auto-create dead-letter topics, which is off by default.
    create: Always
