# The dead letters of an application that writes its own headers. Applying this also needs the verb publish on all targettopics.
apiVersion: redrive.dev/v1alpha1
kind: ConsumerGroupDLQ
metadata:
  name: mailer
  namespace: shop
spec:
  kafka:
    bootstrapServers: kafka.shop.svc:9092
  groupId: mailer
  topic:
    name: mail-failures
  format: Custom
  custom:
    topic: {header: failed-topic}
    partition: {header: failed-partition, encoding: Text}
    offset: {header: failed-offset, encoding: Text}
    error:
      class: [failed-type]
      message: [failed-reason]
    # A replay also removes the other headers with this prefix.
    strip: [failed-]
    # The application copies the key, value and headers unchanged.
    copy: Exact
    # It commits a failed record only after the broker has acknowledged its dead letter.
    commit: AfterDeadLetter
