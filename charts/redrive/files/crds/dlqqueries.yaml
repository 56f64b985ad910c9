apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
  name: dlqqueries.redrive.dev
spec:
  group: redrive.dev
  names:
    kind: DLQQuery
    plural: dlqqueries
    singular: dlqquery
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.dlqRef.name
      name: Queue
      type: string
    - jsonPath: .status.conditions[?(@.type=="Succeeded")].reason
      name: State
      type: string
    - jsonPath: .status.scanned
      name: Scanned
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          A read-only query about dead letters. The operator answers it once and deletes
          it a minute later.
        properties:
          spec:
            description: >-
              The query. Set exactly one of messages, message, export, groups, why, activity,
              sent and discover. Immutable.
            properties:
              activity:
                description: "List replays and dismissals: who requested each one, when and why, and how it ended."
                properties:
                  cursor:
                    description: The status.cursor of the previous page.
                    maxLength: 256
                    minLength: 1
                    type: string
                  limit:
                    description: Maximum number of replays, newest first. Defaults to 50.
                    format: int32
                    maximum: 1000
                    minimum: 1
                    type: integer
                type: object
              answerTo:
                description: >-
                  A one-time X25519 public key (32 bytes in base64) to encrypt the answer to.
                  Required for messages, message, export and why. If omitted, the answer is plain JSON.
                maxLength: 256
                type: string
                x-kubernetes-validations:
                - message: "not an X25519 public key: encode its 32 raw bytes in base64, which gives 44 characters"
                  rule: self.matches('^[A-Za-z0-9+/]{43}=$')
              discover:
                description: >-
                  List the groups in the queue's Kafka cluster, with what is needed to declare
                  queues for them.
                properties:
                  cursor:
                    description: The status.cursor of the previous page.
                    maxLength: 65536
                    minLength: 1
                    type: string
                  deadLetterTopic:
                    description: >-
                      The topic in which to detect a consumer group's format. Defaults to the topics
                      that are named after the group or its sources. Naming it requires the verb read
                      on the deadlettertopics of that name.
                    maxLength: 249
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: "not a legal Kafka topic name: use letters, digits, '.', '_' and '-'"
                      rule: self.matches('^[a-zA-Z0-9._-]*$') && !(self in ['.', '..'])
                    - message: names that start with __ are reserved for Kafka's internal topics
                      rule: "!self.startsWith('__')"
                  groupId:
                    description: >-
                      The only group to describe, whether or not it exists. Defaults to all groups
                      that the Kafka user can describe.
                    maxLength: 249
                    minLength: 1
                    type: string
                type: object
                x-kubernetes-validations:
                - message: deadLetterTopic requires groupId
                  rule: "!has(self.deadLetterTopic) || has(self.groupId)"
              dlqRef:
                description: The queue in this namespace to query.
                properties:
                  kind:
                    description: Kind of the queue. Defaults to ShareGroupDLQ.
                    enum:
                    - ShareGroupDLQ
                    - ConsumerGroupDLQ
                    type: string
                  name:
                    description: Name of the queue.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                    type: string
                required:
                - name
                type: object
              export:
                description: >-
                  Get complete messages, oldest first, up to the dead letters that existed when
                  the first page was read.
                properties:
                  columns:
                    description: "Fields to return instead of the value and the headers. Example: [.orderId, .total.currency]."
                    items:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    maxItems: 64
                    minItems: 1
                    type: array
                    x-kubernetes-list-type: atomic
                  cursor:
                    description: The status.cursor of the previous page.
                    maxLength: 65536
                    minLength: 1
                    type: string
                  limit:
                    description: Maximum number of messages in this page. Defaults to 2000.
                    format: int32
                    maximum: 2000
                    minimum: 1
                    type: integer
                  raw:
                    description: Also return the exact bytes of keys and values that could be decoded.
                    type: boolean
                  selection:
                    description: >-
                      Filters as in a DLQReplay, except for limit. If omitted, selects all messages
                      not yet replayed or dismissed.
                    properties:
                      causes:
                        description: Why the messages were dead-lettered.
                        items:
                          enum:
                          - Rejected
                          - DeliveryLimit
                          - Other
                          type: string
                        maxItems: 8
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: set
                      contains:
                        description: "Texts that must all occur in the value, the key or a header as Redrive displays them, ignoring case and the whitespace around punctuation. Example: ['\"iban\": null']."
                        items:
                          maxLength: 1024
                          x-kubernetes-int-or-string: true
                          x-kubernetes-validations:
                          - message: >-
                              must be a string; put it in quotes, or YAML reads it as a number and 007
                              becomes 7
                            rule: type(self) in [string]
                        maxItems: 16
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: atomic
                      deadLettered:
                        description: When the messages were dead-lettered.
                        minProperties: 1
                        properties:
                          from:
                            description: "Start of the range, inclusive, with a time zone. Example: 2026-12-24T19:00:00Z. If omitted, there is no lower bound."
                            format: date-time
                            pattern: >-
                              ^(write a time with its zone like
                              2026-12-24T19:00:00Z){0}[-0-9]{10}[Tt][:0-9]{8}([.,][0-9]{1,9})?([Zz]|[-+][:0-9]{5})$
                            type: string
                          until:
                            description: "End of the range, exclusive, with a time zone. Example: 2026-12-24T21:00:00+01:00. If omitted, there is no upper bound."
                            format: date-time
                            pattern: >-
                              ^(write a time with its zone like
                              2026-12-24T19:00:00Z){0}[-0-9]{10}[Tt][:0-9]{8}([.,][0-9]{1,9})?([Zz]|[-+][:0-9]{5})$
                            type: string
                        type: object
                        x-kubernetes-validations:
                        - fieldPath: .until
                          message: until must be after from
                          rule: "!has(self.from) || !has(self.until) || self.from < self.until"
                        - message: from and until must be before the year 9999; omit until for an open-ended range
                          rule: "[has(self.from) ? self.from : timestamp(0), has(self.until) ? self.until : timestamp(0)].all(time, time < timestamp('9999-01-01T00:00:00Z'))"
                      dismissedBy:
                        description: >-
                          Select only the messages that this dismissal closed, and that are still
                          dismissed. Give its name or UID; it may already be deleted.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                        type: string
                      errorContains:
                        description: >-
                          Text to find in the broker's error message (the __dlq.errors.message header),
                          or in an application's exception class, message or stack trace, ignoring case.
                        maxLength: 256
                        minLength: 1
                        pattern: \S
                        type: string
                      excludeOffsets:
                        description: Offsets in the dead-letter topic to exclude.
                        items:
                          properties:
                            partition:
                              description: Partition of the dead-letter topic.
                              format: int32
                              maximum: 1000000
                              minimum: 0
                              type: integer
                            ranges:
                              description: "Comma-separated offsets and inclusive ranges. Example: 0-99,120."
                              maxLength: 65536
                              minLength: 1
                              minimum: 0
                              pattern: >-
                                ^(write offsets like
                                0-99,120){0}(\s*[0-9]{1,19}\s*(-\s*[0-9]{1,19}\s*)?(,\s*|$))+$
                              x-kubernetes-int-or-string: true
                          required:
                          - partition
                          - ranges
                          type: object
                        maxItems: 1000
                        minItems: 1
                        type: array
                        x-kubernetes-list-map-keys:
                        - partition
                        x-kubernetes-list-type: map
                      excludeSourceOffsets:
                        description: Offsets in the source topics to exclude.
                        items:
                          properties:
                            partition:
                              description: Partition of the source topic.
                              format: int32
                              maximum: 1000000
                              minimum: 0
                              type: integer
                            ranges:
                              description: "Comma-separated offsets and inclusive ranges. Example: 0-99,120."
                              maxLength: 65536
                              minLength: 1
                              minimum: 0
                              pattern: >-
                                ^(write offsets like
                                0-99,120){0}(\s*[0-9]{1,19}\s*(-\s*[0-9]{1,19}\s*)?(,\s*|$))+$
                              x-kubernetes-int-or-string: true
                            topic:
                              description: Name of the source topic.
                              maxLength: 249
                              minLength: 1
                              type: string
                          required:
                          - partition
                          - ranges
                          - topic
                          type: object
                        maxItems: 1000
                        minItems: 1
                        type: array
                        x-kubernetes-list-map-keys:
                        - topic
                        - partition
                        x-kubernetes-list-type: map
                      headers:
                        description: "Headers that the original record must all have. Example: [{name: tenant, value: acme}]."
                        items:
                          properties:
                            name:
                              description: Name of the header.
                              maxLength: 249
                              minLength: 1
                              type: string
                            value:
                              description: "Value of the header as Redrive displays it: text, or 0x and hex digits if it is binary."
                              maxLength: 1024
                              x-kubernetes-int-or-string: true
                              x-kubernetes-validations:
                              - message: >-
                                  must be a string; put it in quotes, or YAML reads it as a number and 007
                                  becomes 7
                                rule: type(self) in [string]
                          required:
                          - name
                          - value
                          type: object
                        maxItems: 64
                        minItems: 1
                        type: array
                        x-kubernetes-list-map-keys:
                        - name
                        x-kubernetes-list-type: map
                      includeReplayed:
                        default: false
                        description: "Also select messages that were already replayed to this target or dismissed. Consumers then receive them a second time. Default: false."
                        type: boolean
                      keyEncoding:
                        description: "Encoding of keys: Text (as displayed), Hex (00000000000003e8) or Base64. Defaults to Text."
                        enum:
                        - Text
                        - Hex
                        - Base64
                        type: string
                      keys:
                        description: "Record keys, as Redrive displays them or in the encoding given by keyEncoding. Example: [\"cust-3\", \"4711\", \"0x00ff\"]."
                        items:
                          maxLength: 1024
                          x-kubernetes-int-or-string: true
                          x-kubernetes-validations:
                          - message: >-
                              must be a string; put it in quotes, or YAML reads it as a number and 007
                              becomes 7
                            rule: type(self) in [string]
                        maxItems: 1000
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: set
                      limit:
                        description: >-
                          Maximum number of messages to select. Within a source partition, the lowest
                          offsets come first.
                        format: int32
                        maximum: 1000000000
                        minimum: 1
                        type: integer
                      maxAttempts:
                        description: >-
                          Exclude messages that were already replayed and dead-lettered again at least
                          this many times.
                        format: int32
                        maximum: 32767
                        minimum: 1
                        type: integer
                      messageContains:
                        description: >-
                          Like errorContains, but case-sensitive. To search the payload, use
                          payloadContains.
                        maxLength: 256
                        minLength: 1
                        pattern: \S
                        type: string
                      minAttempts:
                        description: >-
                          Select only messages that were replayed and dead-lettered again at least this
                          many times, such as parked ones.
                        format: int32
                        maximum: 32767
                        minimum: 1
                        type: integer
                      minDeliveries:
                        description: Minimum delivery count.
                        format: int32
                        maximum: 32767
                        minimum: 1
                        type: integer
                      offsets:
                        description: "Offsets in the dead-letter topic. Example: [{partition: 0, ranges: \"0-99,120\"}]. If sourceOffsets is set too, a message must match one of the two."
                        items:
                          properties:
                            partition:
                              description: Partition of the dead-letter topic.
                              format: int32
                              maximum: 1000000
                              minimum: 0
                              type: integer
                            ranges:
                              description: "Comma-separated offsets and inclusive ranges. Example: 0-99,120."
                              maxLength: 65536
                              minLength: 1
                              minimum: 0
                              pattern: >-
                                ^(write offsets like
                                0-99,120){0}(\s*[0-9]{1,19}\s*(-\s*[0-9]{1,19}\s*)?(,\s*|$))+$
                              x-kubernetes-int-or-string: true
                          required:
                          - partition
                          - ranges
                          type: object
                        maxItems: 1000
                        minItems: 1
                        type: array
                        x-kubernetes-list-map-keys:
                        - partition
                        x-kubernetes-list-type: map
                      payloadContains:
                        description: >-
                          Text to find in the raw bytes of the value, the key or a header value. The
                          search ignores case, and also looks inside JSON escapes and common encodings. Unlike
                          contains, it decodes no Avro or Protobuf, and whitespace must match.
                        maxLength: 256
                        minLength: 1
                        pattern: \S
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: >-
                            must be a string; put it in quotes, or YAML reads it as a number and 007
                            becomes 7
                          rule: type(self) in [string]
                      remainderOf:
                        description: "Select only what an earlier DLQReplay left: the messages that it did not send, and those that returned from it. Give its name or UID; it may already be deleted. Nothing else is inherited, so repeat its target if it had one."
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                        type: string
                      returned:
                        description: >-
                          If true, select only messages that returned from a replay. If false, leave
                          those out.
                        type: boolean
                      skipRepublished:
                        description: >-
                          Leave out messages of which the source topic has a later copy, as after a
                          script resent them. This reads the source to its end.
                        type: boolean
                      skipSuperseded:
                        description: >-
                          Leave out messages whose key has a newer record in the source topic. This reads
                          the source to its end.
                        type: boolean
                      sourceOffsets:
                        description: "Offsets in the source topics, as a consumer's log shows them. Example: [{topic: orders, partition: 1, ranges: \"81\"}]. A message matches by the record that a producer first wrote, or by the replayed record that failed."
                        items:
                          properties:
                            partition:
                              description: Partition of the source topic.
                              format: int32
                              maximum: 1000000
                              minimum: 0
                              type: integer
                            ranges:
                              description: "Comma-separated offsets and inclusive ranges. Example: 0-99,120."
                              maxLength: 65536
                              minLength: 1
                              minimum: 0
                              pattern: >-
                                ^(write offsets like
                                0-99,120){0}(\s*[0-9]{1,19}\s*(-\s*[0-9]{1,19}\s*)?(,\s*|$))+$
                              x-kubernetes-int-or-string: true
                            topic:
                              description: Name of the source topic.
                              maxLength: 249
                              minLength: 1
                              type: string
                          required:
                          - partition
                          - ranges
                          - topic
                          type: object
                        maxItems: 1000
                        minItems: 1
                        type: array
                        x-kubernetes-list-map-keys:
                        - topic
                        - partition
                        x-kubernetes-list-type: map
                      sourcePartitions:
                        description: Partitions the messages came from.
                        items:
                          format: int32
                          maximum: 1000000
                          minimum: 0
                          type: integer
                        maxItems: 1000
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: set
                      sourceTopics:
                        description: Topics the messages came from.
                        items:
                          maxLength: 249
                          minLength: 1
                          type: string
                        maxItems: 256
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: set
                      state:
                        description: >-
                          Select only closed messages in this state, instead of open ones. A replay sends
                          them again.
                        enum:
                        - Replayed
                        - Dismissed
                        type: string
                      unconfirmed:
                        description: >-
                          Select only unconfirmed messages, which may or may not have been processed.
                          They count as open, and a default selection leaves them out, because consumers may
                          receive them a second time.
                        type: boolean
                      where:
                        description: "Conditions on the decoded message, in a subset of jq. All must be true. Example: ['.total.currency == \"CHF\"']."
                        items:
                          maxLength: 4096
                          minLength: 1
                          type: string
                        maxItems: 16
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: atomic
                    type: object
                    x-kubernetes-validations:
                    - message: use export.limit instead of selection.limit
                      rule: "!has(self.limit)"
                type: object
              groups:
                description: Count messages by cause, broker error, source topic and time.
                properties:
                  bucketSeconds:
                    description: Width of each time bucket in seconds. Defaults to 3600.
                    format: int32
                    maximum: 86400
                    minimum: 60
                    type: integer
                  cursor:
                    description: >-
                      The status.cursor of the previous page. Add up the counts of all pages to get
                      the totals.
                    maxLength: 65536
                    minLength: 1
                    type: string
                  otherReaders:
                    description: >-
                      Also list the other groups that read the source topics, and so would block a
                      replay to them.
                    type: boolean
                  selection:
                    description: >-
                      Filters as in a DLQReplay, except for limit. If omitted, selects all messages
                      not yet replayed or dismissed.
                    properties:
                      causes:
                        description: Why the messages were dead-lettered.
                        items:
                          enum:
                          - Rejected
                          - DeliveryLimit
                          - Other
                          type: string
                        maxItems: 8
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: set
                      contains:
                        description: "Texts that must all occur in the value, the key or a header as Redrive displays them, ignoring case and the whitespace around punctuation. Example: ['\"iban\": null']."
                        items:
                          maxLength: 1024
                          x-kubernetes-int-or-string: true
                          x-kubernetes-validations:
                          - message: >-
                              must be a string; put it in quotes, or YAML reads it as a number and 007
                              becomes 7
                            rule: type(self) in [string]
                        maxItems: 16
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: atomic
                      deadLettered:
                        description: When the messages were dead-lettered.
                        minProperties: 1
                        properties:
                          from:
                            description: "Start of the range, inclusive, with a time zone. Example: 2026-12-24T19:00:00Z. If omitted, there is no lower bound."
                            format: date-time
                            pattern: >-
                              ^(write a time with its zone like
                              2026-12-24T19:00:00Z){0}[-0-9]{10}[Tt][:0-9]{8}([.,][0-9]{1,9})?([Zz]|[-+][:0-9]{5})$
                            type: string
                          until:
                            description: "End of the range, exclusive, with a time zone. Example: 2026-12-24T21:00:00+01:00. If omitted, there is no upper bound."
                            format: date-time
                            pattern: >-
                              ^(write a time with its zone like
                              2026-12-24T19:00:00Z){0}[-0-9]{10}[Tt][:0-9]{8}([.,][0-9]{1,9})?([Zz]|[-+][:0-9]{5})$
                            type: string
                        type: object
                        x-kubernetes-validations:
                        - fieldPath: .until
                          message: until must be after from
                          rule: "!has(self.from) || !has(self.until) || self.from < self.until"
                        - message: from and until must be before the year 9999; omit until for an open-ended range
                          rule: "[has(self.from) ? self.from : timestamp(0), has(self.until) ? self.until : timestamp(0)].all(time, time < timestamp('9999-01-01T00:00:00Z'))"
                      dismissedBy:
                        description: >-
                          Select only the messages that this dismissal closed, and that are still
                          dismissed. Give its name or UID; it may already be deleted.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                        type: string
                      errorContains:
                        description: >-
                          Text to find in the broker's error message (the __dlq.errors.message header),
                          or in an application's exception class, message or stack trace, ignoring case.
                        maxLength: 256
                        minLength: 1
                        pattern: \S
                        type: string
                      excludeOffsets:
                        description: Offsets in the dead-letter topic to exclude.
                        items:
                          properties:
                            partition:
                              description: Partition of the dead-letter topic.
                              format: int32
                              maximum: 1000000
                              minimum: 0
                              type: integer
                            ranges:
                              description: "Comma-separated offsets and inclusive ranges. Example: 0-99,120."
                              maxLength: 65536
                              minLength: 1
                              minimum: 0
                              pattern: >-
                                ^(write offsets like
                                0-99,120){0}(\s*[0-9]{1,19}\s*(-\s*[0-9]{1,19}\s*)?(,\s*|$))+$
                              x-kubernetes-int-or-string: true
                          required:
                          - partition
                          - ranges
                          type: object
                        maxItems: 1000
                        minItems: 1
                        type: array
                        x-kubernetes-list-map-keys:
                        - partition
                        x-kubernetes-list-type: map
                      excludeSourceOffsets:
                        description: Offsets in the source topics to exclude.
                        items:
                          properties:
                            partition:
                              description: Partition of the source topic.
                              format: int32
                              maximum: 1000000
                              minimum: 0
                              type: integer
                            ranges:
                              description: "Comma-separated offsets and inclusive ranges. Example: 0-99,120."
                              maxLength: 65536
                              minLength: 1
                              minimum: 0
                              pattern: >-
                                ^(write offsets like
                                0-99,120){0}(\s*[0-9]{1,19}\s*(-\s*[0-9]{1,19}\s*)?(,\s*|$))+$
                              x-kubernetes-int-or-string: true
                            topic:
                              description: Name of the source topic.
                              maxLength: 249
                              minLength: 1
                              type: string
                          required:
                          - partition
                          - ranges
                          - topic
                          type: object
                        maxItems: 1000
                        minItems: 1
                        type: array
                        x-kubernetes-list-map-keys:
                        - topic
                        - partition
                        x-kubernetes-list-type: map
                      headers:
                        description: "Headers that the original record must all have. Example: [{name: tenant, value: acme}]."
                        items:
                          properties:
                            name:
                              description: Name of the header.
                              maxLength: 249
                              minLength: 1
                              type: string
                            value:
                              description: "Value of the header as Redrive displays it: text, or 0x and hex digits if it is binary."
                              maxLength: 1024
                              x-kubernetes-int-or-string: true
                              x-kubernetes-validations:
                              - message: >-
                                  must be a string; put it in quotes, or YAML reads it as a number and 007
                                  becomes 7
                                rule: type(self) in [string]
                          required:
                          - name
                          - value
                          type: object
                        maxItems: 64
                        minItems: 1
                        type: array
                        x-kubernetes-list-map-keys:
                        - name
                        x-kubernetes-list-type: map
                      includeReplayed:
                        default: false
                        description: "Also select messages that were already replayed to this target or dismissed. Consumers then receive them a second time. Default: false."
                        type: boolean
                      keyEncoding:
                        description: "Encoding of keys: Text (as displayed), Hex (00000000000003e8) or Base64. Defaults to Text."
                        enum:
                        - Text
                        - Hex
                        - Base64
                        type: string
                      keys:
                        description: "Record keys, as Redrive displays them or in the encoding given by keyEncoding. Example: [\"cust-3\", \"4711\", \"0x00ff\"]."
                        items:
                          maxLength: 1024
                          x-kubernetes-int-or-string: true
                          x-kubernetes-validations:
                          - message: >-
                              must be a string; put it in quotes, or YAML reads it as a number and 007
                              becomes 7
                            rule: type(self) in [string]
                        maxItems: 1000
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: set
                      limit:
                        description: >-
                          Maximum number of messages to select. Within a source partition, the lowest
                          offsets come first.
                        format: int32
                        maximum: 1000000000
                        minimum: 1
                        type: integer
                      maxAttempts:
                        description: >-
                          Exclude messages that were already replayed and dead-lettered again at least
                          this many times.
                        format: int32
                        maximum: 32767
                        minimum: 1
                        type: integer
                      messageContains:
                        description: >-
                          Like errorContains, but case-sensitive. To search the payload, use
                          payloadContains.
                        maxLength: 256
                        minLength: 1
                        pattern: \S
                        type: string
                      minAttempts:
                        description: >-
                          Select only messages that were replayed and dead-lettered again at least this
                          many times, such as parked ones.
                        format: int32
                        maximum: 32767
                        minimum: 1
                        type: integer
                      minDeliveries:
                        description: Minimum delivery count.
                        format: int32
                        maximum: 32767
                        minimum: 1
                        type: integer
                      offsets:
                        description: "Offsets in the dead-letter topic. Example: [{partition: 0, ranges: \"0-99,120\"}]. If sourceOffsets is set too, a message must match one of the two."
                        items:
                          properties:
                            partition:
                              description: Partition of the dead-letter topic.
                              format: int32
                              maximum: 1000000
                              minimum: 0
                              type: integer
                            ranges:
                              description: "Comma-separated offsets and inclusive ranges. Example: 0-99,120."
                              maxLength: 65536
                              minLength: 1
                              minimum: 0
                              pattern: >-
                                ^(write offsets like
                                0-99,120){0}(\s*[0-9]{1,19}\s*(-\s*[0-9]{1,19}\s*)?(,\s*|$))+$
                              x-kubernetes-int-or-string: true
                          required:
                          - partition
                          - ranges
                          type: object
                        maxItems: 1000
                        minItems: 1
                        type: array
                        x-kubernetes-list-map-keys:
                        - partition
                        x-kubernetes-list-type: map
                      payloadContains:
                        description: >-
                          Text to find in the raw bytes of the value, the key or a header value. The
                          search ignores case, and also looks inside JSON escapes and common encodings. Unlike
                          contains, it decodes no Avro or Protobuf, and whitespace must match.
                        maxLength: 256
                        minLength: 1
                        pattern: \S
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: >-
                            must be a string; put it in quotes, or YAML reads it as a number and 007
                            becomes 7
                          rule: type(self) in [string]
                      remainderOf:
                        description: "Select only what an earlier DLQReplay left: the messages that it did not send, and those that returned from it. Give its name or UID; it may already be deleted. Nothing else is inherited, so repeat its target if it had one."
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                        type: string
                      returned:
                        description: >-
                          If true, select only messages that returned from a replay. If false, leave
                          those out.
                        type: boolean
                      skipRepublished:
                        description: >-
                          Leave out messages of which the source topic has a later copy, as after a
                          script resent them. This reads the source to its end.
                        type: boolean
                      skipSuperseded:
                        description: >-
                          Leave out messages whose key has a newer record in the source topic. This reads
                          the source to its end.
                        type: boolean
                      sourceOffsets:
                        description: "Offsets in the source topics, as a consumer's log shows them. Example: [{topic: orders, partition: 1, ranges: \"81\"}]. A message matches by the record that a producer first wrote, or by the replayed record that failed."
                        items:
                          properties:
                            partition:
                              description: Partition of the source topic.
                              format: int32
                              maximum: 1000000
                              minimum: 0
                              type: integer
                            ranges:
                              description: "Comma-separated offsets and inclusive ranges. Example: 0-99,120."
                              maxLength: 65536
                              minLength: 1
                              minimum: 0
                              pattern: >-
                                ^(write offsets like
                                0-99,120){0}(\s*[0-9]{1,19}\s*(-\s*[0-9]{1,19}\s*)?(,\s*|$))+$
                              x-kubernetes-int-or-string: true
                            topic:
                              description: Name of the source topic.
                              maxLength: 249
                              minLength: 1
                              type: string
                          required:
                          - partition
                          - ranges
                          - topic
                          type: object
                        maxItems: 1000
                        minItems: 1
                        type: array
                        x-kubernetes-list-map-keys:
                        - topic
                        - partition
                        x-kubernetes-list-type: map
                      sourcePartitions:
                        description: Partitions the messages came from.
                        items:
                          format: int32
                          maximum: 1000000
                          minimum: 0
                          type: integer
                        maxItems: 1000
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: set
                      sourceTopics:
                        description: Topics the messages came from.
                        items:
                          maxLength: 249
                          minLength: 1
                          type: string
                        maxItems: 256
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: set
                      state:
                        description: >-
                          Select only closed messages in this state, instead of open ones. A replay sends
                          them again.
                        enum:
                        - Replayed
                        - Dismissed
                        type: string
                      unconfirmed:
                        description: >-
                          Select only unconfirmed messages, which may or may not have been processed.
                          They count as open, and a default selection leaves them out, because consumers may
                          receive them a second time.
                        type: boolean
                      where:
                        description: "Conditions on the decoded message, in a subset of jq. All must be true. Example: ['.total.currency == \"CHF\"']."
                        items:
                          maxLength: 4096
                          minLength: 1
                          type: string
                        maxItems: 16
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: atomic
                    type: object
                    x-kubernetes-validations:
                    - message: groups counts all matching messages; remove selection.limit
                      rule: "!has(self.limit)"
                type: object
              message:
                description: Get one complete message and its history.
                properties:
                  columns:
                    description: "Fields to return in addition to the whole message. Example: [.orderId, .total.currency]."
                    items:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    maxItems: 64
                    minItems: 1
                    type: array
                    x-kubernetes-list-type: atomic
                  cursor:
                    description: The status.cursor of the previous page, for a message that spans several pages.
                    maxLength: 256
                    minLength: 1
                    type: string
                  draft:
                    description: >-
                      Also return the value as text to edit, and the public key for
                      spec.edit.sealedValue of a DLQReplay.
                    type: boolean
                  offset:
                    description: Offset in the dead-letter topic.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  partition:
                    description: Partition of the dead-letter topic.
                    format: int32
                    maximum: 1000000
                    minimum: 0
                    type: integer
                required:
                - offset
                - partition
                type: object
              messages:
                description: List messages, each with the start of its key and value.
                properties:
                  columns:
                    description: "Fields to return for each message. Example: [.orderId, .total.currency]. Defaults to the fields in selection.where."
                    items:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    maxItems: 64
                    minItems: 1
                    type: array
                    x-kubernetes-list-type: atomic
                  contains:
                    description: >-
                      Text to find in the value, the key or a header, ignoring case. Shorthand for
                      selection.payloadContains.
                    maxLength: 256
                    minLength: 1
                    type: string
                  cursor:
                    description: The status.cursor of the previous page.
                    maxLength: 65536
                    minLength: 1
                    type: string
                  edit:
                    description: Also return what this edit would change in each message.
                    properties:
                      removeHeaders:
                        description: Names of headers to remove.
                        items:
                          maxLength: 256
                          minLength: 1
                          type: string
                        maxItems: 32
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: atomic
                      rules:
                        description: "Changes to the value in a subset of jq, applied in order. Example: .total.currency |= ascii_upcase. They are stored unencrypted."
                        items:
                          maxLength: 4096
                          minLength: 1
                          type: string
                        maxItems: 32
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: atomic
                      sealedValue:
                        description: >-
                          A new value for one message, encrypted to the leading operator process. kubectl
                          redrive edit sets it.
                        maxLength: 1048576
                        minLength: 1
                        type: string
                      setHeaders:
                        description: >-
                          Headers to add. Each replaces all headers of the same name. They are stored
                          unencrypted.
                        items:
                          properties:
                            name:
                              description: Name of the header.
                              maxLength: 256
                              minLength: 1
                              type: string
                            value:
                              description: >-
                                Its value, as UTF-8 text. {uuid} stands for a new ID, which is different for
                                each dead letter and stays the same if that one is sent again.
                              maxLength: 4096
                              type: string
                          required:
                          - name
                          - value
                          type: object
                        maxItems: 32
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: atomic
                      skipUnchanged:
                        description: >-
                          Leave the messages that the edit does not change in the queue, instead of
                          sending them as they are.
                        type: boolean
                    type: object
                    x-kubernetes-validations:
                    - message: the edit is empty; set rules, setHeaders or removeHeaders, or remove edit
                      rule: >-
                        has(self.rules) || has(self.sealedValue) || has(self.setHeaders) ||
                        has(self.removeHeaders)
                    - message: sealedValue replaces the whole value; remove it or rules
                      rule: "!(has(self.rules) && has(self.sealedValue))"
                  limit:
                    description: Maximum number of messages. Defaults to 50.
                    format: int32
                    maximum: 1000
                    minimum: 1
                    type: integer
                  maxValueBytes:
                    description: Maximum number of bytes to return of each value. Defaults to 200.
                    format: int32
                    maximum: 65536
                    minimum: 0
                    type: integer
                  order:
                    default: Newest
                    description: "Sort order, by the time the messages were dead-lettered. Default: Newest."
                    enum:
                    - Newest
                    - Oldest
                    type: string
                  returnedFrom:
                    description: List only messages that returned from the DLQReplay with this name or UID.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                    type: string
                  selection:
                    description: >-
                      Filters as in a DLQReplay, except for limit. If omitted, selects all messages
                      not yet replayed or dismissed.
                    properties:
                      causes:
                        description: Why the messages were dead-lettered.
                        items:
                          enum:
                          - Rejected
                          - DeliveryLimit
                          - Other
                          type: string
                        maxItems: 8
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: set
                      contains:
                        description: "Texts that must all occur in the value, the key or a header as Redrive displays them, ignoring case and the whitespace around punctuation. Example: ['\"iban\": null']."
                        items:
                          maxLength: 1024
                          x-kubernetes-int-or-string: true
                          x-kubernetes-validations:
                          - message: >-
                              must be a string; put it in quotes, or YAML reads it as a number and 007
                              becomes 7
                            rule: type(self) in [string]
                        maxItems: 16
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: atomic
                      deadLettered:
                        description: When the messages were dead-lettered.
                        minProperties: 1
                        properties:
                          from:
                            description: "Start of the range, inclusive, with a time zone. Example: 2026-12-24T19:00:00Z. If omitted, there is no lower bound."
                            format: date-time
                            pattern: >-
                              ^(write a time with its zone like
                              2026-12-24T19:00:00Z){0}[-0-9]{10}[Tt][:0-9]{8}([.,][0-9]{1,9})?([Zz]|[-+][:0-9]{5})$
                            type: string
                          until:
                            description: "End of the range, exclusive, with a time zone. Example: 2026-12-24T21:00:00+01:00. If omitted, there is no upper bound."
                            format: date-time
                            pattern: >-
                              ^(write a time with its zone like
                              2026-12-24T19:00:00Z){0}[-0-9]{10}[Tt][:0-9]{8}([.,][0-9]{1,9})?([Zz]|[-+][:0-9]{5})$
                            type: string
                        type: object
                        x-kubernetes-validations:
                        - fieldPath: .until
                          message: until must be after from
                          rule: "!has(self.from) || !has(self.until) || self.from < self.until"
                        - message: from and until must be before the year 9999; omit until for an open-ended range
                          rule: "[has(self.from) ? self.from : timestamp(0), has(self.until) ? self.until : timestamp(0)].all(time, time < timestamp('9999-01-01T00:00:00Z'))"
                      dismissedBy:
                        description: >-
                          Select only the messages that this dismissal closed, and that are still
                          dismissed. Give its name or UID; it may already be deleted.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                        type: string
                      errorContains:
                        description: >-
                          Text to find in the broker's error message (the __dlq.errors.message header),
                          or in an application's exception class, message or stack trace, ignoring case.
                        maxLength: 256
                        minLength: 1
                        pattern: \S
                        type: string
                      excludeOffsets:
                        description: Offsets in the dead-letter topic to exclude.
                        items:
                          properties:
                            partition:
                              description: Partition of the dead-letter topic.
                              format: int32
                              maximum: 1000000
                              minimum: 0
                              type: integer
                            ranges:
                              description: "Comma-separated offsets and inclusive ranges. Example: 0-99,120."
                              maxLength: 65536
                              minLength: 1
                              minimum: 0
                              pattern: >-
                                ^(write offsets like
                                0-99,120){0}(\s*[0-9]{1,19}\s*(-\s*[0-9]{1,19}\s*)?(,\s*|$))+$
                              x-kubernetes-int-or-string: true
                          required:
                          - partition
                          - ranges
                          type: object
                        maxItems: 1000
                        minItems: 1
                        type: array
                        x-kubernetes-list-map-keys:
                        - partition
                        x-kubernetes-list-type: map
                      excludeSourceOffsets:
                        description: Offsets in the source topics to exclude.
                        items:
                          properties:
                            partition:
                              description: Partition of the source topic.
                              format: int32
                              maximum: 1000000
                              minimum: 0
                              type: integer
                            ranges:
                              description: "Comma-separated offsets and inclusive ranges. Example: 0-99,120."
                              maxLength: 65536
                              minLength: 1
                              minimum: 0
                              pattern: >-
                                ^(write offsets like
                                0-99,120){0}(\s*[0-9]{1,19}\s*(-\s*[0-9]{1,19}\s*)?(,\s*|$))+$
                              x-kubernetes-int-or-string: true
                            topic:
                              description: Name of the source topic.
                              maxLength: 249
                              minLength: 1
                              type: string
                          required:
                          - partition
                          - ranges
                          - topic
                          type: object
                        maxItems: 1000
                        minItems: 1
                        type: array
                        x-kubernetes-list-map-keys:
                        - topic
                        - partition
                        x-kubernetes-list-type: map
                      headers:
                        description: "Headers that the original record must all have. Example: [{name: tenant, value: acme}]."
                        items:
                          properties:
                            name:
                              description: Name of the header.
                              maxLength: 249
                              minLength: 1
                              type: string
                            value:
                              description: "Value of the header as Redrive displays it: text, or 0x and hex digits if it is binary."
                              maxLength: 1024
                              x-kubernetes-int-or-string: true
                              x-kubernetes-validations:
                              - message: >-
                                  must be a string; put it in quotes, or YAML reads it as a number and 007
                                  becomes 7
                                rule: type(self) in [string]
                          required:
                          - name
                          - value
                          type: object
                        maxItems: 64
                        minItems: 1
                        type: array
                        x-kubernetes-list-map-keys:
                        - name
                        x-kubernetes-list-type: map
                      includeReplayed:
                        default: false
                        description: "Also select messages that were already replayed to this target or dismissed. Consumers then receive them a second time. Default: false."
                        type: boolean
                      keyEncoding:
                        description: "Encoding of keys: Text (as displayed), Hex (00000000000003e8) or Base64. Defaults to Text."
                        enum:
                        - Text
                        - Hex
                        - Base64
                        type: string
                      keys:
                        description: "Record keys, as Redrive displays them or in the encoding given by keyEncoding. Example: [\"cust-3\", \"4711\", \"0x00ff\"]."
                        items:
                          maxLength: 1024
                          x-kubernetes-int-or-string: true
                          x-kubernetes-validations:
                          - message: >-
                              must be a string; put it in quotes, or YAML reads it as a number and 007
                              becomes 7
                            rule: type(self) in [string]
                        maxItems: 1000
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: set
                      limit:
                        description: >-
                          Maximum number of messages to select. Within a source partition, the lowest
                          offsets come first.
                        format: int32
                        maximum: 1000000000
                        minimum: 1
                        type: integer
                      maxAttempts:
                        description: >-
                          Exclude messages that were already replayed and dead-lettered again at least
                          this many times.
                        format: int32
                        maximum: 32767
                        minimum: 1
                        type: integer
                      messageContains:
                        description: >-
                          Like errorContains, but case-sensitive. To search the payload, use
                          payloadContains.
                        maxLength: 256
                        minLength: 1
                        pattern: \S
                        type: string
                      minAttempts:
                        description: >-
                          Select only messages that were replayed and dead-lettered again at least this
                          many times, such as parked ones.
                        format: int32
                        maximum: 32767
                        minimum: 1
                        type: integer
                      minDeliveries:
                        description: Minimum delivery count.
                        format: int32
                        maximum: 32767
                        minimum: 1
                        type: integer
                      offsets:
                        description: "Offsets in the dead-letter topic. Example: [{partition: 0, ranges: \"0-99,120\"}]. If sourceOffsets is set too, a message must match one of the two."
                        items:
                          properties:
                            partition:
                              description: Partition of the dead-letter topic.
                              format: int32
                              maximum: 1000000
                              minimum: 0
                              type: integer
                            ranges:
                              description: "Comma-separated offsets and inclusive ranges. Example: 0-99,120."
                              maxLength: 65536
                              minLength: 1
                              minimum: 0
                              pattern: >-
                                ^(write offsets like
                                0-99,120){0}(\s*[0-9]{1,19}\s*(-\s*[0-9]{1,19}\s*)?(,\s*|$))+$
                              x-kubernetes-int-or-string: true
                          required:
                          - partition
                          - ranges
                          type: object
                        maxItems: 1000
                        minItems: 1
                        type: array
                        x-kubernetes-list-map-keys:
                        - partition
                        x-kubernetes-list-type: map
                      payloadContains:
                        description: >-
                          Text to find in the raw bytes of the value, the key or a header value. The
                          search ignores case, and also looks inside JSON escapes and common encodings. Unlike
                          contains, it decodes no Avro or Protobuf, and whitespace must match.
                        maxLength: 256
                        minLength: 1
                        pattern: \S
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: >-
                            must be a string; put it in quotes, or YAML reads it as a number and 007
                            becomes 7
                          rule: type(self) in [string]
                      remainderOf:
                        description: "Select only what an earlier DLQReplay left: the messages that it did not send, and those that returned from it. Give its name or UID; it may already be deleted. Nothing else is inherited, so repeat its target if it had one."
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                        type: string
                      returned:
                        description: >-
                          If true, select only messages that returned from a replay. If false, leave
                          those out.
                        type: boolean
                      skipRepublished:
                        description: >-
                          Leave out messages of which the source topic has a later copy, as after a
                          script resent them. This reads the source to its end.
                        type: boolean
                      skipSuperseded:
                        description: >-
                          Leave out messages whose key has a newer record in the source topic. This reads
                          the source to its end.
                        type: boolean
                      sourceOffsets:
                        description: "Offsets in the source topics, as a consumer's log shows them. Example: [{topic: orders, partition: 1, ranges: \"81\"}]. A message matches by the record that a producer first wrote, or by the replayed record that failed."
                        items:
                          properties:
                            partition:
                              description: Partition of the source topic.
                              format: int32
                              maximum: 1000000
                              minimum: 0
                              type: integer
                            ranges:
                              description: "Comma-separated offsets and inclusive ranges. Example: 0-99,120."
                              maxLength: 65536
                              minLength: 1
                              minimum: 0
                              pattern: >-
                                ^(write offsets like
                                0-99,120){0}(\s*[0-9]{1,19}\s*(-\s*[0-9]{1,19}\s*)?(,\s*|$))+$
                              x-kubernetes-int-or-string: true
                            topic:
                              description: Name of the source topic.
                              maxLength: 249
                              minLength: 1
                              type: string
                          required:
                          - partition
                          - ranges
                          - topic
                          type: object
                        maxItems: 1000
                        minItems: 1
                        type: array
                        x-kubernetes-list-map-keys:
                        - topic
                        - partition
                        x-kubernetes-list-type: map
                      sourcePartitions:
                        description: Partitions the messages came from.
                        items:
                          format: int32
                          maximum: 1000000
                          minimum: 0
                          type: integer
                        maxItems: 1000
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: set
                      sourceTopics:
                        description: Topics the messages came from.
                        items:
                          maxLength: 249
                          minLength: 1
                          type: string
                        maxItems: 256
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: set
                      state:
                        description: >-
                          Select only closed messages in this state, instead of open ones. A replay sends
                          them again.
                        enum:
                        - Replayed
                        - Dismissed
                        type: string
                      unconfirmed:
                        description: >-
                          Select only unconfirmed messages, which may or may not have been processed.
                          They count as open, and a default selection leaves them out, because consumers may
                          receive them a second time.
                        type: boolean
                      where:
                        description: "Conditions on the decoded message, in a subset of jq. All must be true. Example: ['.total.currency == \"CHF\"']."
                        items:
                          maxLength: 4096
                          minLength: 1
                          type: string
                        maxItems: 16
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: atomic
                    type: object
                    x-kubernetes-validations:
                    - message: use messages.limit instead of selection.limit
                      rule: "!has(self.limit)"
                  wholeDiff:
                    description: Return every change of the edit in full, instead of the start of the first 20.
                    type: boolean
                type: object
              sent:
                description: List every message that one replay sent, and where it went.
                properties:
                  cursor:
                    description: The status.cursor of the previous page.
                    maxLength: 256
                    minLength: 1
                    type: string
                  replay:
                    description: >-
                      Name or UID of the DLQReplay, which may already be deleted. A name refers to
                      the latest replay with that name.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                    type: string
                required:
                - replay
                type: object
              unmask:
                description: >-
                  Read and filter the true values, although the queue masks them. It requires the
                  verb unmask on the queue, and the user's name in the annotation
                  redrive.dev/queried-by.
                properties:
                  reason:
                    description: Why they are needed. It is recorded in the operator's log and in an Event.
                    maxLength: 512
                    minLength: 1
                    type: string
                required:
                - reason
                type: object
              why:
                description: >-
                  Find what failed messages have in common, compared with neighbors that did not
                  fail.
                properties:
                  selection:
                    description: >-
                      Filters as in a DLQReplay, except for limit. If omitted, selects all messages
                      not yet replayed or dismissed.
                    properties:
                      causes:
                        description: Why the messages were dead-lettered.
                        items:
                          enum:
                          - Rejected
                          - DeliveryLimit
                          - Other
                          type: string
                        maxItems: 8
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: set
                      contains:
                        description: "Texts that must all occur in the value, the key or a header as Redrive displays them, ignoring case and the whitespace around punctuation. Example: ['\"iban\": null']."
                        items:
                          maxLength: 1024
                          x-kubernetes-int-or-string: true
                          x-kubernetes-validations:
                          - message: >-
                              must be a string; put it in quotes, or YAML reads it as a number and 007
                              becomes 7
                            rule: type(self) in [string]
                        maxItems: 16
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: atomic
                      deadLettered:
                        description: When the messages were dead-lettered.
                        minProperties: 1
                        properties:
                          from:
                            description: "Start of the range, inclusive, with a time zone. Example: 2026-12-24T19:00:00Z. If omitted, there is no lower bound."
                            format: date-time
                            pattern: >-
                              ^(write a time with its zone like
                              2026-12-24T19:00:00Z){0}[-0-9]{10}[Tt][:0-9]{8}([.,][0-9]{1,9})?([Zz]|[-+][:0-9]{5})$
                            type: string
                          until:
                            description: "End of the range, exclusive, with a time zone. Example: 2026-12-24T21:00:00+01:00. If omitted, there is no upper bound."
                            format: date-time
                            pattern: >-
                              ^(write a time with its zone like
                              2026-12-24T19:00:00Z){0}[-0-9]{10}[Tt][:0-9]{8}([.,][0-9]{1,9})?([Zz]|[-+][:0-9]{5})$
                            type: string
                        type: object
                        x-kubernetes-validations:
                        - fieldPath: .until
                          message: until must be after from
                          rule: "!has(self.from) || !has(self.until) || self.from < self.until"
                        - message: from and until must be before the year 9999; omit until for an open-ended range
                          rule: "[has(self.from) ? self.from : timestamp(0), has(self.until) ? self.until : timestamp(0)].all(time, time < timestamp('9999-01-01T00:00:00Z'))"
                      dismissedBy:
                        description: >-
                          Select only the messages that this dismissal closed, and that are still
                          dismissed. Give its name or UID; it may already be deleted.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                        type: string
                      errorContains:
                        description: >-
                          Text to find in the broker's error message (the __dlq.errors.message header),
                          or in an application's exception class, message or stack trace, ignoring case.
                        maxLength: 256
                        minLength: 1
                        pattern: \S
                        type: string
                      excludeOffsets:
                        description: Offsets in the dead-letter topic to exclude.
                        items:
                          properties:
                            partition:
                              description: Partition of the dead-letter topic.
                              format: int32
                              maximum: 1000000
                              minimum: 0
                              type: integer
                            ranges:
                              description: "Comma-separated offsets and inclusive ranges. Example: 0-99,120."
                              maxLength: 65536
                              minLength: 1
                              minimum: 0
                              pattern: >-
                                ^(write offsets like
                                0-99,120){0}(\s*[0-9]{1,19}\s*(-\s*[0-9]{1,19}\s*)?(,\s*|$))+$
                              x-kubernetes-int-or-string: true
                          required:
                          - partition
                          - ranges
                          type: object
                        maxItems: 1000
                        minItems: 1
                        type: array
                        x-kubernetes-list-map-keys:
                        - partition
                        x-kubernetes-list-type: map
                      excludeSourceOffsets:
                        description: Offsets in the source topics to exclude.
                        items:
                          properties:
                            partition:
                              description: Partition of the source topic.
                              format: int32
                              maximum: 1000000
                              minimum: 0
                              type: integer
                            ranges:
                              description: "Comma-separated offsets and inclusive ranges. Example: 0-99,120."
                              maxLength: 65536
                              minLength: 1
                              minimum: 0
                              pattern: >-
                                ^(write offsets like
                                0-99,120){0}(\s*[0-9]{1,19}\s*(-\s*[0-9]{1,19}\s*)?(,\s*|$))+$
                              x-kubernetes-int-or-string: true
                            topic:
                              description: Name of the source topic.
                              maxLength: 249
                              minLength: 1
                              type: string
                          required:
                          - partition
                          - ranges
                          - topic
                          type: object
                        maxItems: 1000
                        minItems: 1
                        type: array
                        x-kubernetes-list-map-keys:
                        - topic
                        - partition
                        x-kubernetes-list-type: map
                      headers:
                        description: "Headers that the original record must all have. Example: [{name: tenant, value: acme}]."
                        items:
                          properties:
                            name:
                              description: Name of the header.
                              maxLength: 249
                              minLength: 1
                              type: string
                            value:
                              description: "Value of the header as Redrive displays it: text, or 0x and hex digits if it is binary."
                              maxLength: 1024
                              x-kubernetes-int-or-string: true
                              x-kubernetes-validations:
                              - message: >-
                                  must be a string; put it in quotes, or YAML reads it as a number and 007
                                  becomes 7
                                rule: type(self) in [string]
                          required:
                          - name
                          - value
                          type: object
                        maxItems: 64
                        minItems: 1
                        type: array
                        x-kubernetes-list-map-keys:
                        - name
                        x-kubernetes-list-type: map
                      includeReplayed:
                        default: false
                        description: "Also select messages that were already replayed to this target or dismissed. Consumers then receive them a second time. Default: false."
                        type: boolean
                      keyEncoding:
                        description: "Encoding of keys: Text (as displayed), Hex (00000000000003e8) or Base64. Defaults to Text."
                        enum:
                        - Text
                        - Hex
                        - Base64
                        type: string
                      keys:
                        description: "Record keys, as Redrive displays them or in the encoding given by keyEncoding. Example: [\"cust-3\", \"4711\", \"0x00ff\"]."
                        items:
                          maxLength: 1024
                          x-kubernetes-int-or-string: true
                          x-kubernetes-validations:
                          - message: >-
                              must be a string; put it in quotes, or YAML reads it as a number and 007
                              becomes 7
                            rule: type(self) in [string]
                        maxItems: 1000
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: set
                      limit:
                        description: >-
                          Maximum number of messages to select. Within a source partition, the lowest
                          offsets come first.
                        format: int32
                        maximum: 1000000000
                        minimum: 1
                        type: integer
                      maxAttempts:
                        description: >-
                          Exclude messages that were already replayed and dead-lettered again at least
                          this many times.
                        format: int32
                        maximum: 32767
                        minimum: 1
                        type: integer
                      messageContains:
                        description: >-
                          Like errorContains, but case-sensitive. To search the payload, use
                          payloadContains.
                        maxLength: 256
                        minLength: 1
                        pattern: \S
                        type: string
                      minAttempts:
                        description: >-
                          Select only messages that were replayed and dead-lettered again at least this
                          many times, such as parked ones.
                        format: int32
                        maximum: 32767
                        minimum: 1
                        type: integer
                      minDeliveries:
                        description: Minimum delivery count.
                        format: int32
                        maximum: 32767
                        minimum: 1
                        type: integer
                      offsets:
                        description: "Offsets in the dead-letter topic. Example: [{partition: 0, ranges: \"0-99,120\"}]. If sourceOffsets is set too, a message must match one of the two."
                        items:
                          properties:
                            partition:
                              description: Partition of the dead-letter topic.
                              format: int32
                              maximum: 1000000
                              minimum: 0
                              type: integer
                            ranges:
                              description: "Comma-separated offsets and inclusive ranges. Example: 0-99,120."
                              maxLength: 65536
                              minLength: 1
                              minimum: 0
                              pattern: >-
                                ^(write offsets like
                                0-99,120){0}(\s*[0-9]{1,19}\s*(-\s*[0-9]{1,19}\s*)?(,\s*|$))+$
                              x-kubernetes-int-or-string: true
                          required:
                          - partition
                          - ranges
                          type: object
                        maxItems: 1000
                        minItems: 1
                        type: array
                        x-kubernetes-list-map-keys:
                        - partition
                        x-kubernetes-list-type: map
                      payloadContains:
                        description: >-
                          Text to find in the raw bytes of the value, the key or a header value. The
                          search ignores case, and also looks inside JSON escapes and common encodings. Unlike
                          contains, it decodes no Avro or Protobuf, and whitespace must match.
                        maxLength: 256
                        minLength: 1
                        pattern: \S
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: >-
                            must be a string; put it in quotes, or YAML reads it as a number and 007
                            becomes 7
                          rule: type(self) in [string]
                      remainderOf:
                        description: "Select only what an earlier DLQReplay left: the messages that it did not send, and those that returned from it. Give its name or UID; it may already be deleted. Nothing else is inherited, so repeat its target if it had one."
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                        type: string
                      returned:
                        description: >-
                          If true, select only messages that returned from a replay. If false, leave
                          those out.
                        type: boolean
                      skipRepublished:
                        description: >-
                          Leave out messages of which the source topic has a later copy, as after a
                          script resent them. This reads the source to its end.
                        type: boolean
                      skipSuperseded:
                        description: >-
                          Leave out messages whose key has a newer record in the source topic. This reads
                          the source to its end.
                        type: boolean
                      sourceOffsets:
                        description: "Offsets in the source topics, as a consumer's log shows them. Example: [{topic: orders, partition: 1, ranges: \"81\"}]. A message matches by the record that a producer first wrote, or by the replayed record that failed."
                        items:
                          properties:
                            partition:
                              description: Partition of the source topic.
                              format: int32
                              maximum: 1000000
                              minimum: 0
                              type: integer
                            ranges:
                              description: "Comma-separated offsets and inclusive ranges. Example: 0-99,120."
                              maxLength: 65536
                              minLength: 1
                              minimum: 0
                              pattern: >-
                                ^(write offsets like
                                0-99,120){0}(\s*[0-9]{1,19}\s*(-\s*[0-9]{1,19}\s*)?(,\s*|$))+$
                              x-kubernetes-int-or-string: true
                            topic:
                              description: Name of the source topic.
                              maxLength: 249
                              minLength: 1
                              type: string
                          required:
                          - partition
                          - ranges
                          - topic
                          type: object
                        maxItems: 1000
                        minItems: 1
                        type: array
                        x-kubernetes-list-map-keys:
                        - topic
                        - partition
                        x-kubernetes-list-type: map
                      sourcePartitions:
                        description: Partitions the messages came from.
                        items:
                          format: int32
                          maximum: 1000000
                          minimum: 0
                          type: integer
                        maxItems: 1000
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: set
                      sourceTopics:
                        description: Topics the messages came from.
                        items:
                          maxLength: 249
                          minLength: 1
                          type: string
                        maxItems: 256
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: set
                      state:
                        description: >-
                          Select only closed messages in this state, instead of open ones. A replay sends
                          them again.
                        enum:
                        - Replayed
                        - Dismissed
                        type: string
                      unconfirmed:
                        description: >-
                          Select only unconfirmed messages, which may or may not have been processed.
                          They count as open, and a default selection leaves them out, because consumers may
                          receive them a second time.
                        type: boolean
                      where:
                        description: "Conditions on the decoded message, in a subset of jq. All must be true. Example: ['.total.currency == \"CHF\"']."
                        items:
                          maxLength: 4096
                          minLength: 1
                          type: string
                        maxItems: 16
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: atomic
                    type: object
                    x-kubernetes-validations:
                    - message: why chooses its own sample; remove selection.limit
                      rule: "!has(self.limit)"
                  shared:
                    description: >-
                      Accept a recent answer to the same question, which is at most 30 seconds old.
                      Use this to refresh a page.
                    type: boolean
                type: object
            required:
            - dlqRef
            type: object
            x-kubernetes-validations:
            - message: spec cannot change; create a new DLQQuery
              reason: FieldValueForbidden
              rule: self == oldSelf
            - message: >-
                set exactly one of messages, message, export, groups, why, activity, sent and
                discover
              rule: "[has(self.messages), has(self.message), has(self.export), has(self.groups), has(self.why), has(self.activity), has(self.sent), has(self.discover)].exists_one(asked, asked)"
            - fieldPath: .answerTo
              message: >-
                answers that contain payloads must be encrypted; set answerTo, or use kubectl
                redrive messages
              reason: FieldValueRequired
              rule: >-
                has(self.answerTo) || !(has(self.messages) || has(self.message) ||
                has(self.export) || has(self.why))
          status:
            default:
              observedGeneration: -1
            description: The answer, or why there is none.
            properties:
              answer:
                description: >-
                  The answer as JSON. If spec.answerTo is set, it is compressed with gzip,
                  encrypted with HPKE and encoded in base64.
                maxLength: 256000
                type: string
              conditions:
                description: >-
                  Succeeded is True once the query is answered, False if it failed, and Unknown
                  while it waits. Finished is True after success or failure. Reconciling and Stalled
                  report the same state for tools that follow kstatus.
                items:
                  properties:
                    lastTransitionTime:
                      description: When the status last changed.
                      format: date-time
                      type: string
                    message:
                      description: Human-readable explanation, with a remedy if one is needed.
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      description: The metadata.generation that this condition describes.
                      format: int64
                      maximum: 9007199254740991
                      minimum: 0
                      type: integer
                    reason:
                      description: Machine-readable reason for the status, in CamelCase.
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      description: True, False or Unknown.
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      description: Type of the condition, in CamelCase.
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                  x-kubernetes-map-type: atomic
                maxItems: 8
                minItems: 1
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              cursor:
                description: >-
                  Repeat the query with this cursor to get the next page. Omitted on the last
                  page.
                maxLength: 65536
                type: string
              observedGeneration:
                default: 0
                description: "The metadata.generation that this status describes, or -1 before the first reconcile. Default: 0."
                format: int64
                maximum: 9007199254740991
                minimum: -1
                type: integer
              remaining:
                description: Number of records not scanned yet.
                format: int64
                maximum: 9007199254740991
                minimum: 0
                type: integer
              scanned:
                description: Number of records scanned for this page.
                format: int64
                maximum: 9007199254740991
                minimum: 0
                type: integer
            type: object
        required:
        - spec
        title: DLQQuery
        type: object
    served: true
    storage: true
    subresources:
      status: {}
