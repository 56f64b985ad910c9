# A dead-letter queue that decodes Avro and Protobuf: from a schema registry if a record has a schema ID, and from a ConfigMap for
# a topic whose records have none.
apiVersion: v1
kind: Secret
metadata:
  name: schema-registry
type: Opaque
stringData:
  username: redrive
  password: change-me
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: refund-schemas
data:
  refund.proto: |
    syntax = "proto3";
    package shop;

    message Refund {
      int64 order_id = 1;
      string reason = 2;
    }
---
apiVersion: redrive.dev/v1alpha1
kind: ShareGroupDLQ
metadata:
  name: orders
spec:
  kafka:
    bootstrapServers: kafka.example:9092
  groupId: orders
  topic:
    # Without this, the topic is created only if the brokers auto-create dead-letter topics, which is off by default.
    create: Always
  payload:
    schemaRegistry:
      url: https://registry.example:8081
      secret: {name: schema-registry}
    schemas:
    - topic: refunds
      configMap: {name: refund-schemas}
      messageType: shop.Refund
