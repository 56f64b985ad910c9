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
          One question about dead letters. The operator answers it once, and deletes it a
          minute later.
        properties:
          spec:
            description: "The question: exactly one of messages, message, groups, activity and sent. It cannot change."
            properties:
              activity:
                description: Who replayed or dismissed what, when, why, and how it ended.
                properties:
                  cursor:
                    description: "Where to go on: status.cursor of the page before."
                    maxLength: 256
                    minLength: 1
                    type: string
                  limit:
                    description: "This many replays at most, the newest first. Absent: 50."
                    format: int32
                    maximum: 1000
                    minimum: 1
                    type: integer
                type: object
              answerTo:
                description: "A one-time X25519 public key, 32 bytes in base64. The answer is sealed to it. Absent: the answer is plain JSON, which only groups, activity and sent allow."
                maxLength: 256
                type: string
                x-kubernetes-validations:
                - message: "not an X25519 public key: give its 32 raw bytes in base64, 44 characters"
                  rule: self.matches('^[A-Za-z0-9+/]{43}=$')
              dlqRef:
                description: The ShareGroupDLQ in this namespace that is asked about.
                properties:
                  name:
                    description: Name of the ShareGroupDLQ.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                    type: string
                required:
                - name
                type: object
              groups:
                description: Counts by cause, the broker's words, source topic and time.
                properties:
                  bucketSeconds:
                    description: "Length of the stretches of time that are counted. Absent: 3600."
                    format: int32
                    maximum: 86400
                    minimum: 60
                    type: integer
                  cursor:
                    description: "Where to go on: status.cursor of the page before. The counts of all pages add up."
                    maxLength: 65536
                    minLength: 1
                    type: string
                  selection:
                    description: "Which messages, as in a DLQReplay but without its limit. Absent: all that are not replayed or dismissed yet."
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
                      deadLettered:
                        description: When the messages were dead-lettered.
                        minProperties: 1
                        properties:
                          from:
                            description: "From this time on, with its zone. Example: 2026-12-24T19:00:00Z. Absent: the beginning."
                            format: date-time
                            pattern: >-
                              ^(write a time with its zone like
                              2026-12-24T19:00:00Z){0}[-0-9]{10}[Tt][:0-9]{8}([.,][0-9]{1,9})?([Zz]|[-+][:0-9]{5})$
                            type: string
                          until:
                            description: "Before this time, with its zone. Example: 2026-12-24T21:00:00+01:00. Absent: no end."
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
                        - message: from and until must be before the year 9999; leave until out to have no end
                          rule: "[has(self.from) ? self.from : timestamp(0), has(self.until) ? self.until : timestamp(0)].all(time, time < timestamp('9999-01-01T00:00:00Z'))"
                      errorContains:
                        description: Text in the broker's error, the header __dlq.errors.message, in any letter case.
                        maxLength: 256
                        minLength: 1
                        type: string
                      excludeOffsets:
                        description: Offsets in the dead-letter topic to leave out.
                        items:
                          properties:
                            partition:
                              description: Partition of the dead-letter topic.
                              format: int32
                              maximum: 1000000
                              minimum: 0
                              type: integer
                            ranges:
                              description: "Offsets, single or as inclusive ranges, separated by commas: 0-99,120."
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
                      headers:
                        description: "Headers the original records must have, all of them. Example: [{name: tenant, value: acme}]."
                        items:
                          properties:
                            name:
                              description: Key of the header.
                              maxLength: 249
                              minLength: 1
                              type: string
                            value:
                              description: Its value, as UTF-8 text.
                              maxLength: 1024
                              x-kubernetes-int-or-string: true
                              x-kubernetes-validations:
                              - message: "put it in quotes: without them YAML reads a number, and 007 becomes 7"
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
                        description: "Also select messages that were replayed to this target or dismissed before. Consumers then get them a second time. Default: false."
                        type: boolean
                      keyEncoding:
                        description: "How keys are written: Text (UTF-8), Hex (00000000000003e8) or Base64. Absent: Text."
                        enum:
                        - Text
                        - Hex
                        - Base64
                        type: string
                      keys:
                        description: "Keys of the messages, written as keyEncoding says. Example: [\"cust-3\", \"4711\"]."
                        items:
                          maxLength: 1024
                          x-kubernetes-int-or-string: true
                          x-kubernetes-validations:
                          - message: "put it in quotes: without them YAML reads a number, and 007 becomes 7"
                            rule: type(self) in [string]
                        maxItems: 1000
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: set
                      limit:
                        description: This many at most, the oldest dead letters first.
                        format: int32
                        maximum: 1000000000
                        minimum: 1
                        type: integer
                      maxAttempts:
                        description: Leave out messages that were replayed, and came back, this often or more.
                        format: int32
                        maximum: 32767
                        minimum: 1
                        type: integer
                      messageContains:
                        description: "As errorContains, but letter case counts. It does not look in the payload: payloadContains does."
                        maxLength: 256
                        minLength: 1
                        type: string
                      minDeliveries:
                        description: Deliveries the message had at least.
                        format: int32
                        maximum: 32767
                        minimum: 1
                        type: integer
                      offsets:
                        description: "Offsets in the dead-letter topic. Example: [{partition: 0, ranges: \"0-99,120\"}]."
                        items:
                          properties:
                            partition:
                              description: Partition of the dead-letter topic.
                              format: int32
                              maximum: 1000000
                              minimum: 0
                              type: integer
                            ranges:
                              description: "Offsets, single or as inclusive ranges, separated by commas: 0-99,120."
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
                        description: "Text in the message: its payload, its key or the value of a header. In any letter case, also within JSON escapes and common encodings."
                        maxLength: 256
                        minLength: 1
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: "put it in quotes: without them YAML reads a number, and 007 becomes 7"
                          rule: type(self) in [string]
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
                    type: object
                    x-kubernetes-validations:
                    - message: "groups counts all that match: leave selection.limit out"
                      rule: "!has(self.limit)"
                type: object
              message:
                description: One whole message, with its earlier attempts.
                properties:
                  cursor:
                    description: "Where to go on in a large message: status.cursor of the part before."
                    maxLength: 256
                    minLength: 1
                    type: string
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
                description: A list of messages, each with the beginning of its key and value.
                properties:
                  contains:
                    description: >-
                      Text in the value, the key or a header, in any letter case. Short for
                      selection.payloadContains.
                    maxLength: 256
                    minLength: 1
                    type: string
                  cursor:
                    description: "Where to go on: status.cursor of the page before."
                    maxLength: 65536
                    minLength: 1
                    type: string
                  limit:
                    description: "This many at most. Absent: 50."
                    format: int32
                    maximum: 1000
                    minimum: 1
                    type: integer
                  maxValueBytes:
                    description: "Bytes of each value at most. Absent: 200."
                    format: int32
                    maximum: 65536
                    minimum: 0
                    type: integer
                  order:
                    default: Newest
                    description: "Which come first, by the time they were dead-lettered. Default: Newest."
                    enum:
                    - Newest
                    - Oldest
                    type: string
                  returnedFrom:
                    description: Only messages that came back from the DLQReplay of this name or uid.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                    type: string
                  selection:
                    description: "Which messages, as in a DLQReplay but without its limit. Absent: all that are not replayed or dismissed yet."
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
                      deadLettered:
                        description: When the messages were dead-lettered.
                        minProperties: 1
                        properties:
                          from:
                            description: "From this time on, with its zone. Example: 2026-12-24T19:00:00Z. Absent: the beginning."
                            format: date-time
                            pattern: >-
                              ^(write a time with its zone like
                              2026-12-24T19:00:00Z){0}[-0-9]{10}[Tt][:0-9]{8}([.,][0-9]{1,9})?([Zz]|[-+][:0-9]{5})$
                            type: string
                          until:
                            description: "Before this time, with its zone. Example: 2026-12-24T21:00:00+01:00. Absent: no end."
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
                        - message: from and until must be before the year 9999; leave until out to have no end
                          rule: "[has(self.from) ? self.from : timestamp(0), has(self.until) ? self.until : timestamp(0)].all(time, time < timestamp('9999-01-01T00:00:00Z'))"
                      errorContains:
                        description: Text in the broker's error, the header __dlq.errors.message, in any letter case.
                        maxLength: 256
                        minLength: 1
                        type: string
                      excludeOffsets:
                        description: Offsets in the dead-letter topic to leave out.
                        items:
                          properties:
                            partition:
                              description: Partition of the dead-letter topic.
                              format: int32
                              maximum: 1000000
                              minimum: 0
                              type: integer
                            ranges:
                              description: "Offsets, single or as inclusive ranges, separated by commas: 0-99,120."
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
                      headers:
                        description: "Headers the original records must have, all of them. Example: [{name: tenant, value: acme}]."
                        items:
                          properties:
                            name:
                              description: Key of the header.
                              maxLength: 249
                              minLength: 1
                              type: string
                            value:
                              description: Its value, as UTF-8 text.
                              maxLength: 1024
                              x-kubernetes-int-or-string: true
                              x-kubernetes-validations:
                              - message: "put it in quotes: without them YAML reads a number, and 007 becomes 7"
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
                        description: "Also select messages that were replayed to this target or dismissed before. Consumers then get them a second time. Default: false."
                        type: boolean
                      keyEncoding:
                        description: "How keys are written: Text (UTF-8), Hex (00000000000003e8) or Base64. Absent: Text."
                        enum:
                        - Text
                        - Hex
                        - Base64
                        type: string
                      keys:
                        description: "Keys of the messages, written as keyEncoding says. Example: [\"cust-3\", \"4711\"]."
                        items:
                          maxLength: 1024
                          x-kubernetes-int-or-string: true
                          x-kubernetes-validations:
                          - message: "put it in quotes: without them YAML reads a number, and 007 becomes 7"
                            rule: type(self) in [string]
                        maxItems: 1000
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: set
                      limit:
                        description: This many at most, the oldest dead letters first.
                        format: int32
                        maximum: 1000000000
                        minimum: 1
                        type: integer
                      maxAttempts:
                        description: Leave out messages that were replayed, and came back, this often or more.
                        format: int32
                        maximum: 32767
                        minimum: 1
                        type: integer
                      messageContains:
                        description: "As errorContains, but letter case counts. It does not look in the payload: payloadContains does."
                        maxLength: 256
                        minLength: 1
                        type: string
                      minDeliveries:
                        description: Deliveries the message had at least.
                        format: int32
                        maximum: 32767
                        minimum: 1
                        type: integer
                      offsets:
                        description: "Offsets in the dead-letter topic. Example: [{partition: 0, ranges: \"0-99,120\"}]."
                        items:
                          properties:
                            partition:
                              description: Partition of the dead-letter topic.
                              format: int32
                              maximum: 1000000
                              minimum: 0
                              type: integer
                            ranges:
                              description: "Offsets, single or as inclusive ranges, separated by commas: 0-99,120."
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
                        description: "Text in the message: its payload, its key or the value of a header. In any letter case, also within JSON escapes and common encodings."
                        maxLength: 256
                        minLength: 1
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: "put it in quotes: without them YAML reads a number, and 007 becomes 7"
                          rule: type(self) in [string]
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
                    type: object
                    x-kubernetes-validations:
                    - message: use messages.limit instead of selection.limit
                      rule: "!has(self.limit)"
                type: object
              sent:
                description: Every message that one replay sent, and where to.
                properties:
                  cursor:
                    description: "Where to go on: status.cursor of the page before."
                    maxLength: 256
                    minLength: 1
                    type: string
                  replay:
                    description: >-
                      Name or uid of the DLQReplay, which may be deleted by now. A name means the
                      last replay of that name.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                    type: string
                required:
                - replay
                type: object
            required:
            - dlqRef
            type: object
            x-kubernetes-validations:
            - message: a question cannot change; make a new DLQQuery
              reason: FieldValueForbidden
              rule: self == oldSelf
            - message: set exactly one of messages, message, groups, activity and sent
              rule: "[has(self.messages), has(self.message), has(self.groups), has(self.activity), has(self.sent)].exists_one(asked, asked)"
            - fieldPath: .answerTo
              message: "payloads are only answered sealed: set answerTo, or let kubectl redrive messages do it"
              reason: FieldValueRequired
              rule: has(self.answerTo) || !(has(self.messages) || has(self.message))
          status:
            default:
              observedGeneration: -1
            description: The answer, or why there is none.
            properties:
              answer:
                description: "With spec.answerTo: JSON, compressed with gzip, sealed with HPKE, in base64. Without: plain JSON."
                maxLength: 256000
                type: string
              conditions:
                description: "Succeeded: True when answered, False when it cannot be, Unknown while it waits. Finished: True at either end. Reconciling and Stalled say the same for tools."
                items:
                  properties:
                    lastTransitionTime:
                      description: When the status last changed.
                      format: date-time
                      type: string
                    message:
                      description: Why, in a sentence for people, with the way out.
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      description: metadata.generation of the spec the condition speaks about.
                      format: int64
                      maximum: 9007199254740991
                      minimum: 0
                      type: integer
                    reason:
                      description: Why, in one CamelCase word for programs.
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
                      description: What the condition is about, in CamelCase.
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
                description: "There is more: ask the same question again with this cursor. Absent on the last page."
                maxLength: 65536
                type: string
              observedGeneration:
                default: 0
                description: "metadata.generation of the spec this status speaks about; -1 until the operator has seen the object. Default: 0."
                format: int64
                maximum: 9007199254740991
                minimum: -1
                type: integer
              remaining:
                description: Records that are not looked at yet.
                format: int64
                maximum: 9007199254740991
                minimum: 0
                type: integer
              scanned:
                description: Records that were looked at for this page.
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
