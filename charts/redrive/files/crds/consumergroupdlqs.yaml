apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
  name: consumergroupdlqs.redrive.dev
spec:
  group: redrive.dev
  names:
    categories:
    - redrive
    kind: ConsumerGroupDLQ
    plural: consumergroupdlqs
    shortNames:
    - cgdlq
    singular: consumergroupdlq
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .spec.groupId
      name: Group
      type: string
    - jsonPath: .spec.topic.name
      name: Topic
      type: string
    - jsonPath: .spec.format
      name: Format
      type: string
    - jsonPath: .status.backlog.notReplayed
      name: Open
      type: integer
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.backlog.expiryTime
      name: Expires
      priority: 1
      type: string
    - jsonPath: .status.conditions[?(@.type=="Degraded")].reason
      name: Warning
      priority: 1
      type: string
    - jsonPath: .status.backlog.failureRate.percent
      name: Failing%
      type: string
    - jsonPath: .status.auto
      name: Auto
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          Observes a dead-letter topic that an application writes, such as a Spring Kafka
          service or a Kafka Connect sink.
        properties:
          spec:
            description: The application's dead-letter topic, and how to read it.
            properties:
              approval:
                description: >-
                  Make replays wait until a second person with the verb approve has approved
                  them. Weakening it requires that verb, and so does setting or changing autoReplay,
                  whose replays do not wait.
                properties:
                  required:
                    description: >-
                      Edits covers replays with an edit. Always covers every replay, dismissal and
                      reopening that a user starts.
                    enum:
                    - Edits
                    - Always
                    type: string
                required:
                - required
                type: object
              autoReplay:
                description: >-
                  Replay failed messages automatically, with exponential backoff. It selects
                  every message by default. While it is set, any change to the spec requires the verbs
                  replay and publish.
                properties:
                  allowOtherReaders:
                    description: >-
                      Other groups that are allowed to receive the replayed messages. Any other group
                      that reads a source topic blocks automatic replay. A trailing * matches a prefix.
                    items:
                      maxLength: 249
                      minLength: 1
                      type: string
                    maxItems: 64
                    minItems: 1
                    type: array
                    x-kubernetes-list-type: set
                  canary:
                    default:
                      initialStepSize: 1
                      maxReturned: 100%
                      maxStepSize: 1000
                      stepTimeoutSeconds: 60
                    description: Step sizes, timeouts, and how many messages may return in each replay.
                    properties:
                      consumerWaitSeconds:
                        description: >-
                          Seconds to wait in addition to stepTimeoutSeconds while the group has no
                          consumers. Defaults to five times stepTimeoutSeconds.
                        format: int32
                        maximum: 86400
                        minimum: 0
                        type: integer
                      initialStepSize:
                        default: 1
                        description: "Number of messages in the first step, capped at maxStepSize. Default: 1."
                        format: int32
                        maximum: 1000000
                        minimum: 1
                        type: integer
                      maxReturned:
                        default: 100%
                        description: "How many messages may be dead-lettered again before a replay stops: a count such as 20, or a percentage such as 5%. With a percentage, the replay also stops once five or more messages in a row have returned as whole steps, unless the group has just processed more live records than that. Default: 100%."
                        maxLength: 16
                        maximum: 1000000000
                        minimum: 0
                        pattern: >-
                          ^(write a count like 20 or a percentage like
                          5%){0}([0-9]{1,9}|(100|[0-9]{1,2}(\.[0-9]{1,2})?) ?%)$
                        x-kubernetes-int-or-string: true
                      maxStepSize:
                        default: 1000
                        description: "Maximum number of messages in a step. The step size doubles until it reaches this limit, or what the consumer can finish in time. Default: 1000."
                        format: int32
                        maximum: 1000000
                        minimum: 1
                        type: integer
                      stepTimeoutSeconds:
                        default: 60
                        description: >-
                          Seconds to wait for a step to settle, counted from its last acknowledged send.
                          The default of 60 stands for at least twice the commit interval plus 30.
                        format: int32
                        maximum: 86400
                        minimum: 1
                        type: integer
                    type: object
                  delay:
                    default: 1m
                    description: "How long a message waits after it fails, such as 30s or 5m. Its wait doubles with each attempt. At most one replay starts in this time. Default: 1m."
                    maxLength: 20
                    minLength: 1
                    pattern: >-
                      ^(write a duration like 30s, 5m or
                      1h30m){0}([0-9]{1,4}h)?([0-9]{1,5}m)?([0-9]{1,6}s)?$
                    type: string
                  enabled:
                    description: Not allowed. Automatic replay is on whenever autoReplay is set.
                    type: boolean
                    x-kubernetes-validations:
                    - message: to turn automatic replay off, remove autoReplay, or set spec.suspend
                      rule: "false"
                  maxAttempts:
                    default: 5
                    description: "A message that has returned from this many replays is parked: it stays open until a user replays or dismisses it. Default: 5."
                    format: int32
                    maximum: 100
                    minimum: 1
                    type: integer
                  maxDelay:
                    default: 1h
                    description: "Upper limit of the delay, at most 168h. While over 5% of the traffic fails, a message's last attempt waits this long. Default: 1h."
                    maxLength: 20
                    minLength: 1
                    pattern: >-
                      ^(write a duration like 30s, 5m or
                      1h30m){0}([0-9]{1,4}h)?([0-9]{1,5}m)?([0-9]{1,6}s)?$
                    type: string
                  messagesPerSecond:
                    default: 100
                    description: "Upper limit of the retry budget in messages per second; 1000000 means unlimited. The budget starts at a fifth of the live traffic, and grows while the consumer keeps up. Default: 100."
                    format: int32
                    maximum: 1000000
                    minimum: 1
                    type: integer
                  retryUnconfirmed:
                    description: >-
                      Also retries the unconfirmed messages whose only doubt is that the group may
                      have processed them already. Set this if the consumer is idempotent.
                    type: boolean
                  selection:
                    default: {}
                    description: Filters that a message must all match. If omitted, every message matches.
                    properties:
                      causes:
                        description: Not allowed for this kind.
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
                        x-kubernetes-validations:
                        - message: applications do not record causes; use errorContains
                          rule: "false"
                      contains:
                        description: Not allowed in automatic replay.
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
                        x-kubernetes-validations:
                        - message: >-
                            automatic replay filters only by causes, sourceTopics, sourcePartitions,
                            errorContains, minDeliveries
                          rule: "false"
                      deadLettered:
                        description: Not allowed in automatic replay.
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
                        - message: >-
                            automatic replay filters only by causes, sourceTopics, sourcePartitions,
                            errorContains, minDeliveries
                          rule: "false"
                      dismissedBy:
                        description: Not allowed in automatic replay.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                        type: string
                        x-kubernetes-validations:
                        - message: >-
                            automatic replay filters only by causes, sourceTopics, sourcePartitions,
                            errorContains, minDeliveries
                          rule: "false"
                      errorContains:
                        description: Text to find in the exception's class, message or stack trace, ignoring case.
                        maxLength: 256
                        minLength: 1
                        pattern: \S
                        type: string
                      excludeOffsets:
                        description: Not allowed in automatic replay.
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
                        x-kubernetes-validations:
                        - message: >-
                            automatic replay filters only by causes, sourceTopics, sourcePartitions,
                            errorContains, minDeliveries
                          rule: "false"
                      excludeSourceOffsets:
                        description: Not allowed in automatic replay.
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
                        x-kubernetes-validations:
                        - message: >-
                            automatic replay filters only by causes, sourceTopics, sourcePartitions,
                            errorContains, minDeliveries
                          rule: "false"
                      headers:
                        description: Not allowed in automatic replay.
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
                        x-kubernetes-validations:
                        - message: >-
                            automatic replay filters only by causes, sourceTopics, sourcePartitions,
                            errorContains, minDeliveries
                          rule: "false"
                      includeReplayed:
                        description: Not allowed in automatic replay.
                        type: boolean
                        x-kubernetes-validations:
                        - message: >-
                            automatic replay filters only by causes, sourceTopics, sourcePartitions,
                            errorContains, minDeliveries
                          rule: "false"
                      keyEncoding:
                        description: Not allowed in automatic replay.
                        enum:
                        - Text
                        - Hex
                        - Base64
                        type: string
                        x-kubernetes-validations:
                        - message: >-
                            automatic replay filters only by causes, sourceTopics, sourcePartitions,
                            errorContains, minDeliveries
                          rule: "false"
                      keys:
                        description: Not allowed in automatic replay.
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
                        x-kubernetes-validations:
                        - message: >-
                            automatic replay filters only by causes, sourceTopics, sourcePartitions,
                            errorContains, minDeliveries
                          rule: "false"
                      limit:
                        description: Not allowed in automatic replay.
                        format: int32
                        maximum: 1000000000
                        minimum: 1
                        type: integer
                        x-kubernetes-validations:
                        - message: >-
                            automatic replay filters only by causes, sourceTopics, sourcePartitions,
                            errorContains, minDeliveries
                          rule: "false"
                      maxAttempts:
                        description: Not allowed in automatic replay.
                        format: int32
                        maximum: 32767
                        minimum: 1
                        type: integer
                        x-kubernetes-validations:
                        - message: >-
                            automatic replay filters only by causes, sourceTopics, sourcePartitions,
                            errorContains, minDeliveries
                          rule: "false"
                      messageContains:
                        description: Not allowed in automatic replay.
                        maxLength: 256
                        minLength: 1
                        pattern: \S
                        type: string
                        x-kubernetes-validations:
                        - message: >-
                            automatic replay filters only by causes, sourceTopics, sourcePartitions,
                            errorContains, minDeliveries
                          rule: "false"
                      minAttempts:
                        description: Not allowed in automatic replay.
                        format: int32
                        maximum: 32767
                        minimum: 1
                        type: integer
                        x-kubernetes-validations:
                        - message: >-
                            automatic replay filters only by causes, sourceTopics, sourcePartitions,
                            errorContains, minDeliveries
                          rule: "false"
                      minDeliveries:
                        description: Not allowed for this kind.
                        format: int32
                        maximum: 32767
                        minimum: 1
                        type: integer
                        x-kubernetes-validations:
                        - message: applications do not record minDeliveries; use errorContains
                          rule: "false"
                      offsets:
                        description: Not allowed in automatic replay.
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
                        x-kubernetes-validations:
                        - message: >-
                            automatic replay filters only by causes, sourceTopics, sourcePartitions,
                            errorContains, minDeliveries
                          rule: "false"
                      payloadContains:
                        description: Not allowed in automatic replay.
                        maxLength: 256
                        minLength: 1
                        pattern: \S
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: >-
                            automatic replay filters only by causes, sourceTopics, sourcePartitions,
                            errorContains, minDeliveries
                          rule: "false"
                      remainderOf:
                        description: Not allowed in automatic replay.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                        type: string
                        x-kubernetes-validations:
                        - message: >-
                            automatic replay filters only by causes, sourceTopics, sourcePartitions,
                            errorContains, minDeliveries
                          rule: "false"
                      returned:
                        description: Not allowed in automatic replay.
                        type: boolean
                        x-kubernetes-validations:
                        - message: >-
                            automatic replay filters only by causes, sourceTopics, sourcePartitions,
                            errorContains, minDeliveries
                          rule: "false"
                      skipRepublished:
                        description: Not allowed in automatic replay.
                        type: boolean
                        x-kubernetes-validations:
                        - message: >-
                            automatic replay filters only by causes, sourceTopics, sourcePartitions,
                            errorContains, minDeliveries
                          rule: "false"
                      skipSuperseded:
                        description: Not allowed in automatic replay.
                        type: boolean
                        x-kubernetes-validations:
                        - message: >-
                            automatic replay filters only by causes, sourceTopics, sourcePartitions,
                            errorContains, minDeliveries
                          rule: "false"
                      sourceOffsets:
                        description: Not allowed in automatic replay.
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
                        x-kubernetes-validations:
                        - message: >-
                            automatic replay filters only by causes, sourceTopics, sourcePartitions,
                            errorContains, minDeliveries
                          rule: "false"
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
                        description: Not allowed in automatic replay.
                        enum:
                        - Replayed
                        - Dismissed
                        type: string
                        x-kubernetes-validations:
                        - message: >-
                            automatic replay filters only by causes, sourceTopics, sourcePartitions,
                            errorContains, minDeliveries
                          rule: "false"
                      unconfirmed:
                        description: Not allowed in automatic replay.
                        type: boolean
                        x-kubernetes-validations:
                        - message: >-
                            automatic replay filters only by causes, sourceTopics, sourcePartitions,
                            errorContains, minDeliveries
                          rule: "false"
                      where:
                        description: Not allowed in automatic replay.
                        items:
                          maxLength: 4096
                          minLength: 1
                          type: string
                        maxItems: 16
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: atomic
                        x-kubernetes-validations:
                        - message: >-
                            automatic replay filters only by causes, sourceTopics, sourcePartitions,
                            errorContains, minDeliveries
                          rule: "false"
                    type: object
                  suspend:
                    description: Not allowed. Automatic replay is on whenever autoReplay is set.
                    type: boolean
                    x-kubernetes-validations:
                    - message: to turn automatic replay off, remove autoReplay, or set spec.suspend
                      rule: "false"
                type: object
                x-kubernetes-validations:
                - fieldPath: .delay
                  message: delay must be at least 1s
                  rule: "[self.delay, self.maxDelay].exists(text, !text.matches('^([0-9]+[hms])+$')) || duration(self.delay) >= duration('1s')"
                - fieldPath: .maxDelay
                  message: maxDelay must be at least delay; they default to 1h and 1m
                  rule: "[self.delay, self.maxDelay].exists(text, !text.matches('^([0-9]+[hms])+$')) || duration(self.maxDelay) >= duration(self.delay)"
                - fieldPath: .maxDelay
                  message: maxDelay must be at most 168h
                  rule: "[self.delay, self.maxDelay].exists(text, !text.matches('^([0-9]+[hms])+$')) || duration(self.maxDelay) <= duration('168h')"
              commitIntervalSeconds:
                description: >-
                  How often the application commits its offsets. A replay's step timeout must be
                  at least this long. Defaults to 60 for Connect, 30 for Streams, 5 for SmallRye
                  and Custom, and 0 for the Spring formats.
                format: int32
                maximum: 21600
                minimum: 0
                type: integer
              connector:
                description: >-
                  For format Connect, the connector whose dead letters belong to this queue.
                  Defaults to groupId without its prefix connect-. If groupId has no such prefix, the
                  default is every connector that writes to the topic.
                maxLength: 249
                minLength: 1
                type: string
              custom:
                description: >-
                  The mapping for format Custom, which kubectl redrive create can infer. Setting
                  it requires the verb publish on all targettopics.
                properties:
                  commit:
                    default: Unordered
                    description: "When the application commits a failed record. AfterDeadLetter: only once the dead letter is written. Chained: only once it is in the next retry topic or dead-lettered. Unordered: possibly earlier, so a replay reports only that it saw no failure. Default: Unordered."
                    enum:
                    - AfterDeadLetter
                    - Chained
                    - Unordered
                    type: string
                  copy:
                    default: Reserialized
                    description: "What the dead letter keeps of the original, byte for byte. Exact: the key, value and headers. ExactPayload: the key and value. ExactValue: the value. PayloadOnly: probably the value. Reserialized: nothing for certain. Unless it is Exact or ExactPayload, a replay sends the copy only with allowInexactCopies. Default: Reserialized."
                    enum:
                    - Exact
                    - Reserialized
                    - PayloadOnly
                    - ExactPayload
                    - ExactValue
                    type: string
                  envelope:
                    description: >-
                      Set if the dead letter's value is a JSON object that wraps the message. Its
                      fields take precedence over headers.
                    properties:
                      errorClass:
                        description: >-
                          The exception's class name. It appears in statuses, so it must not hold payload
                          data.
                        maxLength: 256
                        minLength: 2
                        pattern: ^(write a path like .error.message){0}(\.[^.\[\]]+)+$
                        type: string
                      errorMessage:
                        description: The exception's message.
                        maxLength: 256
                        minLength: 2
                        pattern: ^(write a path like .error.message){0}(\.[^.\[\]]+)+$
                        type: string
                      errorTrace:
                        description: The stack trace.
                        maxLength: 256
                        minLength: 2
                        pattern: ^(write a path like .error.message){0}(\.[^.\[\]]+)+$
                        type: string
                      headers:
                        description: An object with the message's headers, whose values are strings.
                        maxLength: 256
                        minLength: 2
                        pattern: ^(write a path like .error.message){0}(\.[^.\[\]]+)+$
                        type: string
                      key:
                        description: The message's key. Defaults to the dead letter's own key.
                        properties:
                          encoding:
                            default: String
                            description: "String means text, and Base64 encoded bytes. Inline means the field's own JSON. Surrounding means that the application added this top-level field to the message, so that the message is the rest of the object. Default: String."
                            enum:
                            - String
                            - Base64
                            - Inline
                            - Surrounding
                            type: string
                          path:
                            description: Path of the field.
                            maxLength: 256
                            minLength: 2
                            pattern: ^(write a path like .error.message){0}(\.[^.\[\]]+)+$
                            type: string
                        required:
                        - path
                        type: object
                      offset:
                        description: The source offset, as a number or a string of digits.
                        maxLength: 256
                        minLength: 2
                        pattern: ^(write a path like .error.message){0}(\.[^.\[\]]+)+$
                        type: string
                      owner:
                        description: The ID of the group that failed.
                        maxLength: 256
                        minLength: 2
                        pattern: ^(write a path like .error.message){0}(\.[^.\[\]]+)+$
                        type: string
                      partition:
                        description: The source partition, as a number or a string of digits.
                        maxLength: 256
                        minLength: 2
                        pattern: ^(write a path like .error.message){0}(\.[^.\[\]]+)+$
                        type: string
                      topic:
                        description: The source topic.
                        maxLength: 256
                        minLength: 2
                        pattern: ^(write a path like .error.message){0}(\.[^.\[\]]+)+$
                        type: string
                      value:
                        description: >-
                          The message's value. Without it, a message can be replayed only while its
                          original exists.
                        properties:
                          encoding:
                            default: String
                            description: "String means text, and Base64 encoded bytes. Inline means the field's own JSON. Surrounding means that the application added this top-level field to the message, so that the message is the rest of the object. Default: String."
                            enum:
                            - String
                            - Base64
                            - Inline
                            - Surrounding
                            type: string
                          path:
                            description: Path of the field.
                            maxLength: 256
                            minLength: 2
                            pattern: ^(write a path like .error.message){0}(\.[^.\[\]]+)+$
                            type: string
                        required:
                        - path
                        type: object
                    type: object
                    x-kubernetes-validations:
                    - message: set partition and offset together, or neither
                      rule: has(self.partition) == has(self.offset)
                  error:
                    default: {}
                    description: >-
                      The headers that describe the error. Of each list, the first header that is
                      present is used.
                    properties:
                      class:
                        description: >-
                          Headers with the exception's class name. It appears in statuses, so it must not
                          hold payload data.
                        items:
                          maxLength: 256
                          minLength: 1
                          type: string
                        maxItems: 8
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: atomic
                      message:
                        description: Headers with the exception's message.
                        items:
                          maxLength: 256
                          minLength: 1
                          type: string
                        maxItems: 8
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: atomic
                      trace:
                        description: Headers with the stack trace.
                        items:
                          maxLength: 256
                          minLength: 1
                          type: string
                        maxItems: 8
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: atomic
                    type: object
                  offset:
                    description: The source offset.
                    properties:
                      encoding:
                        default: Text
                        description: "Text means decimal digits. BigEndian and LittleEndian mean a binary integer of 4 or 8 bytes. Default: Text."
                        enum:
                        - Text
                        - BigEndian
                        - LittleEndian
                        type: string
                      header:
                        description: Name of the header.
                        maxLength: 256
                        minLength: 1
                        type: string
                    required:
                    - header
                    type: object
                  owner:
                    description: >-
                      Separates the dead letters of applications that share the topic. One without
                      this header belongs to every queue.
                    properties:
                      header:
                        description: Name of the header.
                        maxLength: 256
                        minLength: 1
                        type: string
                      value:
                        description: Its value in this queue's dead letters. Defaults to groupId.
                        maxLength: 249
                        minLength: 1
                        type: string
                    required:
                    - header
                    type: object
                  partition:
                    description: The source partition.
                    properties:
                      encoding:
                        default: Text
                        description: "Text means decimal digits. BigEndian and LittleEndian mean a binary integer of 4 or 8 bytes. Default: Text."
                        enum:
                        - Text
                        - BigEndian
                        - LittleEndian
                        type: string
                      header:
                        description: Name of the header.
                        maxLength: 256
                        minLength: 1
                        type: string
                    required:
                    - header
                    type: object
                  pick:
                    default: Last
                    description: "Which value is the newest if a header is repeated. Default: Last."
                    enum:
                    - Last
                    - First
                    type: string
                  positionOptional:
                    description: >-
                      Whether a record without an offset is still a dead letter, as when the
                      application began to record positions later.
                    type: boolean
                  strip:
                    description: >-
                      Further headers that a replay removes, besides those named in this mapping. An
                      entry that ends in *, -, _ or . is a prefix.
                    items:
                      maxLength: 256
                      minLength: 1
                      pattern: ^(write a name or a prefix like dlq-){0}[^*]+\*?$
                      type: string
                    maxItems: 32
                    minItems: 1
                    type: array
                    x-kubernetes-list-type: set
                  timestamp:
                    default: Failure
                    description: "What the dead letter's timestamp means: the time of the Failure, or that of the Original record. Default: Failure."
                    enum:
                    - Failure
                    - Original
                    type: string
                  topic:
                    description: >-
                      The source topic. Without it, a partition and an offset, a replay needs
                      findOriginals to send more than the copy.
                    properties:
                      default:
                        description: The topic of the dead letters that have neither this header nor a position.
                        maxLength: 249
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: "not a legal Kafka topic name: use letters, digits, '.', '_' and '-'"
                          rule: self.matches('^[a-zA-Z0-9._-]*$') && !(self in ['.', '..'])
                        - message: names that start with __ are reserved for Kafka's internal topics
                          rule: "!self.startsWith('__')"
                      header:
                        description: Name of the header.
                        maxLength: 256
                        minLength: 1
                        type: string
                      trimPrefix:
                        description: Text to remove from the start of the header's value, such as kafka://topic/.
                        maxLength: 256
                        minLength: 1
                        type: string
                      value:
                        description: The topic that all dead letters come from.
                        maxLength: 249
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: "not a legal Kafka topic name: use letters, digits, '.', '_' and '-'"
                          rule: self.matches('^[a-zA-Z0-9._-]*$') && !(self in ['.', '..'])
                        - message: names that start with __ are reserved for Kafka's internal topics
                          rule: "!self.startsWith('__')"
                    type: object
                    x-kubernetes-validations:
                    - message: set exactly one of header and value
                      rule: has(self.header) != has(self.value)
                type: object
                x-kubernetes-validations:
                - message: set partition and offset together, or neither
                  rule: has(self.partition) == has(self.offset)
                - message: "a position needs a topic: set topic, partition and offset together"
                  rule: "!(has(self.offset) || (has(self.envelope) && has(self.envelope.offset))) || has(self.topic) || (has(self.envelope) && has(self.envelope.topic))"
                - message: an envelope needs a value or a position, or there is nothing to replay
                  rule: "!has(self.envelope) || has(self.envelope.value) || has(self.envelope.offset) || has(self.offset)"
              findOriginals:
                description: >-
                  For dead letters that name no position, search the source topics for the record
                  with the same value, and show and replay that. Automatic replay does not.
                  kubectl redrive create sets it where it is needed. A custom mapping's position is then
                  optional.
                type: boolean
              format:
                description: >-
                  What writes the dead letters. If the records do not match, the Ready condition
                  names the format that does.
                enum:
                - Spring
                - SpringRetryTopics
                - SpringCloudStream
                - Connect
                - Streams
                - SmallRye
                - Custom
                type: string
              gracePeriodSeconds:
                description: >-
                  How long to wait for a dead letter after the group has committed past a
                  replayed message. Defaults to the commit interval plus 10 for Streams, to 10 for other
                  applications that can commit before they write the dead letter, and otherwise to 0.
                format: int32
                maximum: 21600
                minimum: 0
                type: integer
              groupId:
                description: >-
                  ID of the consumer group, or of a share group that writes its own dead letters.
                  It is connect-NAME for a connector, and the application.id for Kafka Streams.
                  Immutable.
                maxLength: 249
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: >-
                    groupId cannot change; create a new ConsumerGroupDLQ by also changing
                    metadata.name
                  reason: FieldValueForbidden
                  rule: self == oldSelf
                - message: >-
                    groupId contains a leading or trailing space, an invisible character or a curly
                    quote; retype the consumers' group.id
                  rule: "!self.matches(r'^ | $|[\\p{C}\\x{2018}-\\x{201F}]|[^\\P{Z} ]')"
              kafka:
                description: How to connect to Kafka.
                properties:
                  bindingSecret:
                    description: >-
                      A Secret of type servicebinding.io/kafka in this namespace, such as one written
                      by Strimzi's KafkaAccess. It includes the TLS and SASL settings.
                    properties:
                      name:
                        description: Name of the Secret.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                        type: string
                    required:
                    - name
                    type: object
                  bootstrapServers:
                    description: "Bootstrap brokers, separated by commas, spaces or line breaks. Example: kafka-0:9092, kafka-1:9092. A prefix such as SASL_SSL:// is ignored, because tls and sasl determine the protocol."
                    maxLength: 4096
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: >-
                        bootstrapServers must be a comma-separated list of host:port, such as
                        kafka-0:9092, kafka-1:9092
                      rule: >-
                        self.matches('^[,\\s\\pZ]*(([a-zA-Z0-9_-]+://)?([a-zA-Z0-9._-]+|\\[[0-9a-fA-F:.]+\\]):[0-9]+([,\\s\\pZ]+|$))+$') && !self.matches('https?://')
                    - message: each port in bootstrapServers must be a number from 1 to 65535
                      rule: "!self.matches(':(0+|[0-9]{6,}|[7-9][0-9]{4}|6[6-9][0-9]{3}|65[6-9][0-9]{2}|655[4-9][0-9]|6553[6-9])([,\\\\s\\\\pZ]|$)')"
                  sasl:
                    description: >-
                      SASL authentication. If omitted, the connection is anonymous or authenticated
                      by the client certificate.
                    properties:
                      allowPlaintext:
                        description: >-
                          Send a PLAIN password or an OAUTHBEARER token without TLS, so that anyone on
                          the network can read it. Otherwise such a queue does not connect.
                        type: boolean
                      aws:
                        description: Settings for AWS_MSK_IAM.
                        properties:
                          region:
                            description: >-
                              The cluster's region. Defaults to the one in the name of the first bootstrap
                              server.
                            maxLength: 32
                            pattern: ^(write a region like eu-west-1){0}[a-z]+(-[a-z]+)+-[0-9]+$
                            type: string
                          roleArn:
                            description: >-
                              The IAM role that the ServiceAccount assumes. Defaults to its annotation
                              eks.amazonaws.com/role-arn.
                            maxLength: 2048
                            pattern: ^arn:aws[a-z-]*:iam::[0-9]{12}:role/[!-~]+$
                            type: string
                        type: object
                      mechanism:
                        description: SCRAM-SHA-512, SCRAM-SHA-256, PLAIN, OAUTHBEARER or AWS_MSK_IAM.
                        enum:
                        - SCRAM-SHA-512
                        - SCRAM-SHA-256
                        - PLAIN
                        - OAUTHBEARER
                        - AWS_MSK_IAM
                        type: string
                      oauth:
                        description: >-
                          How to obtain tokens with the OAuth client credentials grant. Only for
                          OAUTHBEARER.
                        properties:
                          audience:
                            description: Audience to request, if the server requires one.
                            maxLength: 1024
                            minLength: 1
                            type: string
                          caSecret:
                            description: >-
                              CA certificates to trust for an https tokenEndpoint. Defaults to the system's
                              root CAs.
                            properties:
                              key:
                                description: >-
                                  Secret key that holds the certificates. Defaults to all keys ending in .crt or,
                                  if there are none, in .pem or .cer.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[-._a-zA-Z0-9]+$
                                type: string
                              name:
                                description: Name of the Secret.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                          clientId:
                            description: >-
                              The client ID, if a ServiceAccount replaces the Secret and the server requires
                              one.
                            maxLength: 256
                            minLength: 1
                            type: string
                          extensions:
                            additionalProperties:
                              maxLength: 1024
                              minLength: 1
                              type: string
                            description: >-
                              SASL extensions to send to the brokers with the token (KIP-342), at most 16.
                              Confluent Cloud needs logicalCluster and identityPoolId.
                            maxProperties: 16
                            minProperties: 1
                            type: object
                            x-kubernetes-validations:
                            - message: "the name of an extension consists of letters and is not auth. Omit the prefix extension_ that Java clients use: logicalCluster"
                              rule: self.all(name, name.matches('^[A-Za-z]+$') && name != 'auth')
                            - message: >-
                                the value of an extension must be printable ASCII, without spaces or line
                                breaks around it
                              rule: self.all(name, self[name].matches('^[!-~]([ -~]*[!-~])?$'))
                          scope:
                            description: Scope to request. Defaults to the server's default scope.
                            maxLength: 1024
                            minLength: 1
                            type: string
                          tokenEndpoint:
                            description: URL of the token endpoint. Use https unless the network is trusted.
                            maxLength: 2048
                            minLength: 1
                            type: string
                            x-kubernetes-validations:
                            - message: >-
                                tokenEndpoint must be an http or https URL without a username, such as
                                https://sso.example/realms/kafka/protocol/openid-connect/token
                              rule: self.matches('^https?://[^/@?#\\s]+(/[^#\\s]*)?$')
                        required:
                        - tokenEndpoint
                        type: object
                      secret:
                        description: >-
                          Secret with the username and password or, for OAUTHBEARER, the client ID and
                          client secret. For AWS_MSK_IAM, it has the keys AWS_ACCESS_KEY_ID,
                          AWS_SECRET_ACCESS_KEY and optionally AWS_SESSION_TOKEN.
                        properties:
                          name:
                            description: Name of the Secret.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                          passwordKey:
                            default: password
                            description: "Secret key that holds the password. Default: password."
                            maxLength: 253
                            minLength: 1
                            pattern: ^[-._a-zA-Z0-9]+$
                            type: string
                          usernameKey:
                            default: username
                            description: "Secret key that holds the username. Default: username."
                            maxLength: 253
                            minLength: 1
                            pattern: ^[-._a-zA-Z0-9]+$
                            type: string
                        required:
                        - name
                        type: object
                      serviceAccount:
                        description: >-
                          A ServiceAccount in this namespace whose tokens replace the Secret. Both the
                          operator and whoever sets or changes kafka need the verb create on its
                          serviceaccounts/token.
                        properties:
                          audience:
                            description: >-
                              The audience of the token that is sent as the OAuth client assertion. It must
                              be one of the operator's --assertion-audiences, and defaults to the first.
                            maxLength: 1024
                            minLength: 1
                            type: string
                          name:
                            description: Name of the ServiceAccount.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                        required:
                        - name
                        type: object
                    required:
                    - mechanism
                    type: object
                    x-kubernetes-validations:
                    - message: >-
                        sasl.oauth is required with mechanism OAUTHBEARER and not allowed with any
                        other mechanism
                      rule: (self.mechanism == 'OAUTHBEARER') == has(self.oauth)
                    - fieldPath: .secret
                      message: name a Secret or, for OAUTHBEARER and AWS_MSK_IAM, a serviceAccount
                      reason: FieldValueRequired
                      rule: has(self.secret) || has(self.serviceAccount)
                    - message: serviceAccount replaces secret, and only for OAUTHBEARER and AWS_MSK_IAM
                      rule: "!has(self.serviceAccount) || (!has(self.secret) && self.mechanism in ['OAUTHBEARER', 'AWS_MSK_IAM'])"
                    - message: aws requires mechanism AWS_MSK_IAM, and aws.roleArn requires serviceAccount
                      rule: "!has(self.aws) || (self.mechanism == 'AWS_MSK_IAM' && (!has(self.aws.roleArn) || has(self.serviceAccount)))"
                    - message: the audience for AWS is always sts.amazonaws.com; remove serviceAccount.audience
                      rule: "!has(self.serviceAccount) || !has(self.serviceAccount.audience) || self.mechanism == 'OAUTHBEARER'"
                  strimziCluster:
                    description: >-
                      A Strimzi Kafka resource to connect to. Redrive trusts the listener's
                      certificates unless tls specifies a CA.
                    properties:
                      listener:
                        description: >-
                          Name of the listener to use. Can be omitted if the Kafka has exactly one
                          internal listener.
                        maxLength: 63
                        minLength: 1
                        pattern: ^[a-z0-9]+$
                        type: string
                      name:
                        description: Name of the Kafka resource.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                        type: string
                      namespace:
                        description: >-
                          Namespace of the Kafka resource. Defaults to this namespace. A Kafka in another
                          namespace must list this one in its redrive.dev/allowed-namespaces annotation.
                          Secrets and KafkaTopics are always in this namespace.
                        maxLength: 63
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                  tls:
                    description: >-
                      TLS settings. Set to {} to use TLS with the system's root CAs. If omitted, the
                      connection is plaintext or, with strimziCluster, follows the listener's setting.
                    properties:
                      caSecret:
                        description: CA certificates to trust. Defaults to the system's root CAs.
                        properties:
                          key:
                            description: >-
                              Secret key that holds the certificates. Defaults to all keys ending in .crt or,
                              if there are none, in .pem or .cer.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[-._a-zA-Z0-9]+$
                            type: string
                          name:
                            description: Name of the Secret.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                        required:
                        - name
                        type: object
                      clientSecret:
                        description: Client certificate for mutual TLS. If omitted, none is presented.
                        properties:
                          certKey:
                            default: user.crt
                            description: "Secret key that holds the certificate. In a Secret of type kubernetes.io/tls, tls.crt is found automatically. Default: user.crt."
                            maxLength: 253
                            minLength: 1
                            pattern: ^[-._a-zA-Z0-9]+$
                            type: string
                          keyKey:
                            default: user.key
                            description: "Secret key that holds the private key. In a Secret of type kubernetes.io/tls, tls.key is found automatically. Default: user.key."
                            maxLength: 253
                            minLength: 1
                            pattern: ^[-._a-zA-Z0-9]+$
                            type: string
                          name:
                            description: Name of the Secret.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                        required:
                        - name
                        type: object
                    type: object
                type: object
                x-kubernetes-validations:
                - message: kafka needs exactly one of bootstrapServers, strimziCluster and bindingSecret
                  rule: "[has(self.bootstrapServers), has(self.strimziCluster), has(self.bindingSecret)].exists_one(given, given)"
                - message: bindingSecret supplies the TLS and SASL settings; remove tls and sasl
                  reason: FieldValueForbidden
                  rule: "!has(self.bindingSecret) || (!has(self.tls) && !has(self.sasl))"
                - message: "AWS_MSK_IAM needs TLS; add tls: {}"
                  rule: "!has(self.sasl) || self.sasl.mechanism != 'AWS_MSK_IAM' || has(self.tls)"
              payload:
                description: >-
                  Where to find the schemas of Avro and Protobuf messages, in order to display
                  and filter them, and which values to mask. JSON and text need no schemas. A replay
                  without filters sends the original bytes and needs none either.
                properties:
                  columns:
                    description: "The fields that a list of messages shows, at most 8. Example: [.orderId, .total.amount]. Defaults to those of the findings."
                    items:
                      maxLength: 256
                      minLength: 1
                      pattern: ^(write a field like .orderId){0}[.$(]
                      type: string
                    maxItems: 8
                    minItems: 1
                    type: array
                    x-kubernetes-list-type: atomic
                  links:
                    description: Links from each message to its trace or its logs, at most 4.
                    items:
                      properties:
                        name:
                          description: The link's label, such as Trace or Logs.
                          maxLength: 32
                          minLength: 1
                          type: string
                        url:
                          description: >-
                            An http or https URL. In it, {traceId} stands for the message's trace ID,
                            {topic}, {partition} and {offset} for its position, and {from} and {to} for ten
                            minutes before and after its failure, in milliseconds since the epoch.
                          maxLength: 2048
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: >-
                              url must start with http:// or https:// and a fixed host, and have no login and
                              no spaces; write a space as %20
                            rule: self.matches('^https?://[^/?#{}@\\s]+([/?#]\\S*)?$')
                          - message: >-
                              url may have only the placeholders {traceId}, {topic}, {partition}, {offset},
                              {from} and {to}, with plain braces
                            rule: >-
                              self.findAll('(\\{|%7B)\\w+(\\}|%7D)', 32).all(p, p in ['{traceId}', '{topic}',
                              '{partition}', '{offset}', '{from}', '{to}'])
                      required:
                      - name
                      - url
                      type: object
                    maxItems: 4
                    minItems: 1
                    type: array
                    x-kubernetes-list-type: atomic
                  mask:
                    description: >-
                      Values to hide from everyone who reads messages, at most 64. Replays still send
                      them. Once there is a mask, removing it or changing how messages are decoded
                      requires the verb unmask.
                    items:
                      properties:
                        field:
                          description: The name of a field at any depth, or of a header, in any letter case.
                          maxLength: 256
                          minLength: 1
                          pattern: >-
                            ^(write one name like email, or use
                            path){0}[^.$*,\[\]\s]([^.*,\[\]]*[^.*,\[\]\s])?$
                          type: string
                        keepLast:
                          description: >-
                            How many characters to show at the end. A value with fewer than twice as many
                            shows none.
                          format: int32
                          maximum: 8
                          minimum: 0
                          type: integer
                        path:
                          description: >-
                            A path such as .payment.card.pan, .items[].iban, $key or
                            $headers.authorization, in any letter case.
                          maxLength: 256
                          minLength: 1
                          pattern: >-
                            ^(write a path like .card.pan, without an index or a
                            wildcard){0}(\.|\$key|\$headers|(\$key|\$headers|\.\[\]|\.\["[^"]+"\]|\.[^.\[\]"|*\s]+)(\.?\[\]|\.?\["[^"]+"\]|\.[^.\[\]"|*\s]+)*)$
                          type: string
                        pattern:
                          description: "CardNumber or Email. It hides such values wherever they are: in any field, in the key, in a header or in free text."
                          enum:
                          - CardNumber
                          - Email
                          type: string
                      type: object
                      x-kubernetes-validations:
                      - message: >-
                          set either path, such as .card.pan, or field, such as pan, or pattern, such as
                          CardNumber
                        rule: "has(self.pattern) ? !has(self.path) && !has(self.field) : has(self.path) != has(self.field)"
                    maxItems: 64
                    minItems: 1
                    type: array
                    x-kubernetes-list-type: atomic
                  schemaRegistry:
                    description: The registry that resolves the schema IDs in records.
                    properties:
                      caSecret:
                        description: CA certificates to trust for an https url. Defaults to the system's root CAs.
                        properties:
                          key:
                            description: >-
                              Secret key that holds the certificates. Defaults to all keys ending in .crt or,
                              if there are none, in .pem or .cer.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[-._a-zA-Z0-9]+$
                            type: string
                          name:
                            description: Name of the Secret.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                        required:
                        - name
                        type: object
                      clientSecret:
                        description: Client certificate for mutual TLS.
                        properties:
                          certKey:
                            default: user.crt
                            description: "Secret key that holds the certificate. In a Secret of type kubernetes.io/tls, tls.crt is found automatically. Default: user.crt."
                            maxLength: 253
                            minLength: 1
                            pattern: ^[-._a-zA-Z0-9]+$
                            type: string
                          keyKey:
                            default: user.key
                            description: "Secret key that holds the private key. In a Secret of type kubernetes.io/tls, tls.key is found automatically. Default: user.key."
                            maxLength: 253
                            minLength: 1
                            pattern: ^[-._a-zA-Z0-9]+$
                            type: string
                          name:
                            description: Name of the Secret.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                        required:
                        - name
                        type: object
                      idType:
                        default: Auto
                        description: "What the ID at the start of a key or value means to Apicurio, which numbers schemas in two ways. Auto reads 4 bytes as a content ID and 8 bytes as a global ID, as the serializers do by default. ContentId and GlobalId apply to both widths. Default: Auto."
                        enum:
                        - Auto
                        - ContentId
                        - GlobalId
                        type: string
                      oauth:
                        description: >-
                          Obtain bearer tokens with the client ID and client secret in secret. For
                          Confluent Cloud, set the extensions logicalCluster and identityPoolId.
                        properties:
                          audience:
                            description: Audience to request, if the server requires one.
                            maxLength: 1024
                            minLength: 1
                            type: string
                          caSecret:
                            description: >-
                              CA certificates to trust for an https tokenEndpoint. Defaults to the system's
                              root CAs.
                            properties:
                              key:
                                description: >-
                                  Secret key that holds the certificates. Defaults to all keys ending in .crt or,
                                  if there are none, in .pem or .cer.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[-._a-zA-Z0-9]+$
                                type: string
                              name:
                                description: Name of the Secret.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                          clientId:
                            description: >-
                              The client ID, if a ServiceAccount replaces the Secret and the server requires
                              one.
                            maxLength: 256
                            minLength: 1
                            type: string
                          extensions:
                            additionalProperties:
                              maxLength: 1024
                              minLength: 1
                              type: string
                            description: >-
                              SASL extensions to send to the brokers with the token (KIP-342), at most 16.
                              Confluent Cloud needs logicalCluster and identityPoolId.
                            maxProperties: 16
                            minProperties: 1
                            type: object
                            x-kubernetes-validations:
                            - message: "the name of an extension consists of letters and is not auth. Omit the prefix extension_ that Java clients use: logicalCluster"
                              rule: self.all(name, name.matches('^[A-Za-z]+$') && name != 'auth')
                            - message: >-
                                the value of an extension must be printable ASCII, without spaces or line
                                breaks around it
                              rule: self.all(name, self[name].matches('^[!-~]([ -~]*[!-~])?$'))
                          scope:
                            description: Scope to request. Defaults to the server's default scope.
                            maxLength: 1024
                            minLength: 1
                            type: string
                          tokenEndpoint:
                            description: URL of the token endpoint. Use https unless the network is trusted.
                            maxLength: 2048
                            minLength: 1
                            type: string
                            x-kubernetes-validations:
                            - message: >-
                                tokenEndpoint must be an http or https URL without a username, such as
                                https://sso.example/realms/kafka/protocol/openid-connect/token
                              rule: self.matches('^https?://[^/@?#\\s]+(/[^#\\s]*)?$')
                        required:
                        - tokenEndpoint
                        type: object
                      secret:
                        description: >-
                          Secret with a username and password, or with a bearer token. If omitted,
                          requests are anonymous. For AWS Glue, it has an access key, and defaults to the queue's
                          IAM login.
                        properties:
                          name:
                            description: Name of the Secret.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                          passwordKey:
                            default: password
                            description: "Secret key that holds the password or API secret. Default: password."
                            maxLength: 253
                            minLength: 1
                            pattern: ^[-._a-zA-Z0-9]+$
                            type: string
                          tokenKey:
                            default: token
                            description: "Secret key that holds a bearer token. It is used if the Secret has no password. Default: token."
                            maxLength: 253
                            minLength: 1
                            pattern: ^[-._a-zA-Z0-9]+$
                            type: string
                          usernameKey:
                            default: username
                            description: "Secret key that holds the username or API key. Default: username."
                            maxLength: 253
                            minLength: 1
                            pattern: ^[-._a-zA-Z0-9]+$
                            type: string
                        required:
                        - name
                        type: object
                      url:
                        description: >-
                          Base URL of the registry's API, such as https://registry.example:8081. For
                          Apicurio, end it with /apis/registry/v2 or /apis/registry/v3. For AWS Glue, it is
                          https://glue.REGION.amazonaws.com.
                        maxLength: 2048
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: >-
                            url must be one http or https URL without a username or a query, such as
                            https://registry.example:8081; credentials belong in secret
                          rule: self.matches('^https?://[^/@?#,\\s]+(/[^?#,\\s]*)?$')
                    required:
                    - url
                    type: object
                    x-kubernetes-validations:
                    - fieldPath: .caSecret
                      message: caSecret applies only to an https url; use https, or remove caSecret
                      rule: "!has(self.caSecret) || self.url.startsWith('https://')"
                    - fieldPath: .idType
                      message: >-
                        only Apicurio's own API resolves global IDs; end url with /apis/registry/v2 or
                        /apis/registry/v3
                      rule: self.idType != 'GlobalId' || self.url.matches('/apis/registry/v[23]/*$')
                    - fieldPath: .clientSecret
                      message: clientSecret applies only to an https url
                      rule: "!has(self.clientSecret) || self.url.startsWith('https://')"
                    - fieldPath: .secret
                      message: >-
                        oauth needs secret, with the client ID as username and the client secret as
                        password
                      rule: "!has(self.oauth) || has(self.secret)"
                  schemas:
                    description: "Schemas for records that carry no schema ID, at most 32: one for a topic's values and one for its keys."
                    items:
                      properties:
                        configMap:
                          description: >-
                            ConfigMap in this namespace that holds .avsc files, .proto files or a Protobuf
                            descriptor set.
                          properties:
                            key:
                              description: >-
                                The key of the schema file, if the ConfigMap holds several. The other files of
                                the same format provide its imports and named types.
                              maxLength: 253
                              minLength: 1
                              pattern: ^[-._a-zA-Z0-9]+$
                              type: string
                            name:
                              description: Name of the ConfigMap.
                              maxLength: 253
                              minLength: 1
                              pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                              type: string
                          required:
                          - name
                          type: object
                        messageType:
                          description: >-
                            Full name of the Protobuf message or Avro record, such as shop.Order. Can be
                            omitted if there is only one candidate.
                          maxLength: 512
                          minLength: 1
                          type: string
                        part:
                          default: Value
                          description: "Whether the schema describes the Value or the Key. Default: Value."
                          enum:
                          - Value
                          - Key
                          type: string
                        topic:
                          description: The source topic.
                          maxLength: 249
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: "not a legal Kafka topic name: use letters, digits, '.', '_' and '-'"
                            rule: self.matches('^[a-zA-Z0-9._-]*$') && !(self in ['.', '..'])
                          - message: names that start with __ are reserved for Kafka's internal topics
                            rule: "!self.startsWith('__')"
                      required:
                      - configMap
                      - topic
                      type: object
                    maxItems: 32
                    minItems: 1
                    type: array
                    x-kubernetes-list-map-keys:
                    - topic
                    - part
                    x-kubernetes-list-type: map
                type: object
              replayTopic:
                description: >-
                  A topic that only this group reads, besides its source topics. Replays then go
                  there by default, so that no other group receives them. The consumers must
                  subscribe to it.
                properties:
                  create:
                    description: >-
                      Create the topic if it is missing, with the partition count, replication factor
                      and size limit of its source. Redrive never changes or deletes it.
                    type: boolean
                  name:
                    description: >-
                      Name of the topic. {topic} stands for the source topic, as in
                      "redrive.{topic}.ledger.replay". Setting it requires the verb publish on the targettopics of
                      exactly this name.
                    maxLength: 249
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: >-
                        use letters, digits, '.', '_' and '-', and at most one {topic} for the source
                        topic
                      rule: self.matches('^[a-zA-Z0-9._-]*([{]topic[}])?[a-zA-Z0-9._-]*$')
                    - message: >-
                        this is the source topic; add a suffix, as in redrive.{topic}.GROUP.replay, or
                        remove replayTopic
                      rule: self != '{topic}'
                    - message: Kafka reserves this name; choose another, such as redrive.{topic}.GROUP.replay
                      rule: "!self.startsWith('__') && self != '.' && self != '..'"
                required:
                - name
                type: object
              retryTopics:
                description: "The retry topics that a message passes through before it is dead-lettered. Defaults to Spring's naming: for each group GROUP-retry or GROUP-retry-SUFFIX, the source topic's name with the same ending, and any such topic that GROUP reads."
                items:
                  properties:
                    delaySeconds:
                      description: >-
                        How long a message waits there. Set it if that group can commit a message
                        before it has tried it again.
                      format: int32
                      maximum: 21600
                      minimum: 0
                      type: integer
                    groupId:
                      description: ID of the application's consumer group on that topic.
                      maxLength: 249
                      minLength: 1
                      type: string
                    name:
                      description: Name of the topic.
                      maxLength: 249
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: "not a legal Kafka topic name: use letters, digits, '.', '_' and '-'"
                        rule: self.matches('^[a-zA-Z0-9._-]*$') && !(self in ['.', '..'])
                      - message: names that start with __ are reserved for Kafka's internal topics
                        rule: "!self.startsWith('__')"
                  required:
                  - groupId
                  - name
                  type: object
                maxItems: 64
                minItems: 1
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              sourceTopics:
                description: >-
                  The topics that the application reads. Dead letters that point elsewhere are
                  not replayed, and unless they name this group, they belong to another application.
                  Defaults to the topics on which the group has offsets. Setting it requires the
                  verb publish on all targettopics.
                items:
                  maxLength: 249
                  minLength: 1
                  type: string
                  x-kubernetes-validations:
                  - message: "not a legal Kafka topic name: use letters, digits, '.', '_' and '-'"
                    rule: self.matches('^[a-zA-Z0-9._-]*$') && !(self in ['.', '..'])
                  - message: names that start with __ are reserved for Kafka's internal topics
                    rule: "!self.startsWith('__')"
                maxItems: 100
                minItems: 1
                type: array
                x-kubernetes-list-type: set
              suspend:
                default: false
                description: "Stop automatic replay. Default: false."
                type: boolean
              topic:
                description: The dead-letter topic. The application owns it, and Redrive only reads it.
                properties:
                  name:
                    description: >-
                      Name of the topic. Naming it requires the verb read on the deadlettertopics of
                      that name. Immutable.
                    maxLength: 249
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: "not a legal Kafka topic name: use letters, digits, '.', '_' and '-'"
                      rule: self.matches('^[a-zA-Z0-9._-]*$') && !(self in ['.', '..'])
                    - message: names that start with __ are reserved for Kafka's internal topics
                      rule: "!self.startsWith('__')"
                required:
                - name
                type: object
                x-kubernetes-validations:
                - message: >-
                    topic.name cannot change; create a new ConsumerGroupDLQ by also changing
                    metadata.name
                  reason: FieldValueForbidden
                  rule: self == oldSelf
            required:
            - format
            - groupId
            - kafka
            - topic
            type: object
            x-kubernetes-validations:
            - fieldPath: .custom
              message: set custom if format is Custom, and only then
              rule: (self.format == 'Custom') == has(self.custom)
            - fieldPath: .connector
              message: "connector requires format: Connect"
              rule: "!has(self.connector) || self.format == 'Connect'"
            - fieldPath: .retryTopics
              message: "retryTopics requires format: SpringRetryTopics or Custom"
              rule: "!has(self.retryTopics) || self.format == 'SpringRetryTopics' || has(self.custom)"
            - fieldPath: .sourceTopics
              message: >-
                sourceTopics lists the topics that the application reads, and must not include
                the dead-letter topic
              rule: "!has(self.sourceTopics) || !(self.topic.name in self.sourceTopics)"
          status:
            default:
              observedGeneration: -1
            description: The last observed state of the topic, the group and the cluster.
            properties:
              auto:
                description: "Whether Redrive replays by itself, for kubectl get: On, Off, Suspended, or Paused with the user and the reason."
                maxLength: 64
                type: string
              autoReplay:
                description: What automatic replay is doing or waiting for. Omitted without spec.autoReplay.
                properties:
                  behindReturned:
                    description: >-
                      The waiting messages whose key has an earlier one that has returned from a
                      replay. Omitted if there are none.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  blockedBy:
                    description: >-
                      The preview problem or the reason that blocked the last replay. It stays set
                      until a replay gets past it.
                    maxLength: 64
                    type: string
                  blockingMessage:
                    description: The returned message that most of those wait for.
                    properties:
                      offset:
                        description: Offset of its latest dead letter.
                        format: int64
                        maximum: 9007199254740991
                        minimum: 0
                        type: integer
                      partition:
                        description: Partition of its latest dead letter.
                        format: int32
                        maximum: 2147483647
                        minimum: 0
                        type: integer
                      waiting:
                        description: Messages that wait for it.
                        format: int64
                        maximum: 9007199254740991
                        minimum: 1
                        type: integer
                    required:
                    - offset
                    - partition
                    - waiting
                    type: object
                  held:
                    description: The parked messages that a preview problem holds. Omitted if there are none.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  holds:
                    description: The held messages, by problem.
                    items:
                      properties:
                        messages:
                          description: The number of messages.
                          format: int64
                          maximum: 9007199254740991
                          minimum: 0
                          type: integer
                        offsets:
                          description: Their offsets in the dead-letter topic. A long list is truncated.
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
                          x-kubernetes-list-type: atomic
                        problem:
                          description: The type of the problem, such as TooLarge or NewerRecordSameKey.
                          maxLength: 64
                          minLength: 1
                          type: string
                      required:
                      - messages
                      - problem
                      type: object
                    maxItems: 100
                    minItems: 1
                    type: array
                    x-kubernetes-list-type: atomic
                  lastRun:
                    description: The latest automatic DLQReplay.
                    properties:
                      endTime:
                        description: When it finished. Omitted while it is running.
                        format: date-time
                        type: string
                      name:
                        description: Name of the DLQReplay.
                        maxLength: 253
                        minLength: 1
                        type: string
                      number:
                        description: Number of the run, starting at 1.
                        format: int32
                        maximum: 2147483647
                        minimum: 1
                        type: integer
                      startTime:
                        description: When it was created.
                        format: date-time
                        type: string
                    required:
                    - name
                    - number
                    type: object
                  message:
                    description: The state in words, with a remedy if one is needed.
                    maxLength: 2048
                    type: string
                  nextAttempt:
                    description: The lowest attempt among the messages of the next replay, starting at 1.
                    format: int32
                    maximum: 2147483647
                    minimum: 1
                    type: integer
                  nextRunTime:
                    description: When the next replay starts.
                    format: date-time
                    type: string
                  oldestManualTime:
                    description: >-
                      When the oldest open message that is not waiting for an automatic attempt first
                      failed.
                    format: date-time
                    type: string
                  outsideSelection:
                    description: >-
                      Open messages that do not match the selection, and wait for a user. Excludes
                      unconfirmed and lost ones.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  overdueTime:
                    description: >-
                      When a message will have been due, or the consumer awaited, for maxDelay.
                      Waiting behind its key counts after twice as long, and at least two hours.
                    format: date-time
                    type: string
                  pace:
                    description: What limits the speed of the running replay, and when it should finish.
                    properties:
                      finishTime:
                        description: >-
                          When the replay should finish at this pace. Omitted until a step has been
                          measured.
                        format: date-time
                        type: string
                      limit:
                        description: >-
                          One of RateLimit, RetryBudget, RecordLock, ConsumerSpeed, Failures and
                          OtherQueue.
                        maxLength: 64
                        type: string
                      maxStepSize:
                        description: >-
                          The largest step that the consumer is known to be able to take. Omitted until a
                          step has been measured.
                        format: int64
                        maximum: 9007199254740991
                        minimum: 1
                        type: integer
                      messagesPerSecond:
                        description: The rate at which a step is sent, rounded.
                        format: int64
                        maximum: 9007199254740991
                        minimum: 0
                        type: integer
                      otherQueue:
                        description: >-
                          The namespace and name of the queue whose replay has the dead-letter topic or
                          the group.
                        maxLength: 317
                        type: string
                      stepOverLock:
                        description: >-
                          The slowest step, if it took longer than the share group's record lock. Its
                          messages may have run more than once.
                        format: int32
                        maximum: 2147483647
                        minimum: 1
                        type: integer
                    required:
                    - limit
                    - messagesPerSecond
                    type: object
                  parked:
                    description: Open messages that have reached maxAttempts or are held, and wait for a user.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  replay:
                    description: The DLQReplay that is running, paused or blocked, if the state is about one.
                    maxLength: 253
                    type: string
                  state:
                    description: >-
                      One of Idle, Scheduled, StillFailing, BackingOff, Running, WaitingForReplay,
                      Counting, Blocked, NoConsumer, WaitingForConsumer, ReplayPaused, QueueNotReady,
                      Paused and Suspended.
                    maxLength: 64
                    minLength: 1
                    type: string
                  stoppedRuns:
                    description: >-
                      Replays that have stopped early since one last delivered a message. A change to
                      the spec resets this.
                    format: int32
                    maximum: 2147483647
                    minimum: 0
                    type: integer
                  unconfirmed:
                    description: >-
                      The waiting messages that are unconfirmed, with retryUnconfirmed. Omitted if
                      there are none.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  waiting:
                    description: Open messages that are waiting for an automatic attempt.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                required:
                - message
                - outsideSelection
                - parked
                - state
                - stoppedRuns
                - waiting
                type: object
                x-kubernetes-map-type: atomic
              backlog:
                description: The dead letters in the topic.
                properties:
                  deletedDuringReplay:
                    description: >-
                      Deleted dead letters that a running replay may still send. They count as
                      expired only if it does not.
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
                    x-kubernetes-list-type: atomic
                  expired:
                    description: >-
                      Messages that Kafka deleted while they were open. Omitted from seven days after
                      lastExpiredTime.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  expiryTime:
                    description: >-
                      The earliest time at which retention.ms makes an open message impossible to
                      replay. Omitted if no open message can be replayed or retention is unlimited.
                    format: date-time
                    type: string
                  expiryTopic:
                    description: "The topic whose retention sets expiryTime: the dead-letter topic, or a source topic if no payload is embedded."
                    maxLength: 249
                    type: string
                  failureRate:
                    description: >-
                      How much of the group's live traffic fails. Omitted if nothing has failed for
                      ten minutes.
                    properties:
                      history:
                        description: The last 30 minutes, oldest first, without those that had too little traffic.
                        items:
                          properties:
                            minute:
                              description: Start of the minute.
                              format: date-time
                              type: string
                            percent:
                              description: Highest percentage observed in that minute.
                              maxLength: 24
                              pattern: ^[0-9]+([.][0-9]+)?$
                              type: string
                          required:
                          - minute
                          - percent
                          type: object
                        maxItems: 30
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: atomic
                      percent:
                        description: >-
                          Percentage of the latest records that failed. Omitted if there is too little
                          traffic to judge.
                        maxLength: 24
                        pattern: ^[0-9]+([.][0-9]+)?$
                        type: string
                      raisedSince:
                        description: Since when clearly more has failed than usual. Omitted while the rate is normal.
                        format: date-time
                        type: string
                      usualPercent:
                        description: >-
                          Percentage that usually fails, once it has been learned. It is never more than
                          5.
                        maxLength: 24
                        pattern: ^[0-9]+([.][0-9]+)?$
                        type: string
                    type: object
                  heldBack:
                    description: >-
                      Records that cannot be counted until an open transaction on the topic ends.
                      Omitted if there are none.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  lastExpiredTime:
                    description: When Redrive last found that Kafka had deleted open messages.
                    format: date-time
                    type: string
                  lastHour:
                    description: Dead letters that arrived in the last hour, open or not.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  ledgerGrowth:
                    description: >-
                      Set if the ledger grows without limit, because the records of old automatic
                      runs never expire.
                    properties:
                      bytesPerDay:
                        description: An estimate for each replica, before compression.
                        format: int64
                        maximum: 9007199254740991
                        minimum: 0
                        type: integer
                      compacted:
                        description: True if that topic is only compacted, and false if its retention is unlimited.
                        type: boolean
                      topic:
                        description: A source or the dead-letter topic, whose records do not expire.
                        maxLength: 249
                        type: string
                    required:
                    - bytesPerDay
                    - compacted
                    - topic
                    type: object
                  lost:
                    description: >-
                      Open messages whose original record is gone and whose dead letter has no
                      payload. Omitted if there are none.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  messages:
                    description: >-
                      Total dead letters in the topic, including replayed ones, duplicates and those
                      of other groups. Only retention removes dead letters; a replay does not.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  newestTime:
                    description: Timestamp of the newest dead letter.
                    format: date-time
                    type: string
                  notReplayed:
                    description: "Open messages: those neither replayed to their source topic nor dismissed, including unconfirmed and lost ones. A message with several dead letters counts once. Omitted while the ledger cannot be read."
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  oldestOpenTime:
                    description: >-
                      When the oldest open message first failed. Omitted if none is open or the time
                      is unknown.
                    format: date-time
                    type: string
                  oldestTime:
                    description: Timestamp of the oldest dead letter, open or not.
                    format: date-time
                    type: string
                  openOffsets:
                    description: >-
                      The open dead letters of those ranges that also hold others, as far as they fit
                      in 4 KiB.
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
                    maxItems: 256
                    minItems: 1
                    type: array
                    x-kubernetes-list-type: atomic
                  openRanges:
                    description: >-
                      Where the open dead letters are, in up to 256 partitions. Redrive uses this to
                      notice their deletion, even after a restart.
                    items:
                      properties:
                        count:
                          description: How many there are.
                          format: int64
                          maximum: 9007199254740991
                          minimum: 0
                          type: integer
                        from:
                          description: Offset of the first one.
                          format: int64
                          maximum: 9007199254740991
                          minimum: 0
                          type: integer
                        partition:
                          description: Partition of the dead-letter topic.
                          format: int32
                          maximum: 2147483647
                          minimum: 0
                          type: integer
                        until:
                          description: Offset after the last one.
                          format: int64
                          maximum: 9007199254740991
                          minimum: 0
                          type: integer
                      required:
                      - count
                      - from
                      - partition
                      - until
                      type: object
                    maxItems: 256
                    minItems: 1
                    type: array
                    x-kubernetes-list-type: atomic
                  originalTimestamps:
                    description: >-
                      True if dead letters keep the timestamp of the original record, as in Kafka
                      Connect and Kafka Streams. The times here then say when messages were produced, not
                      when they failed.
                    type: boolean
                  provisional:
                    description: >-
                      True while the operator is still counting, as after a restart. The numbers of
                      open messages may then be out of date.
                    type: boolean
                  sizeLimitedTopic:
                    description: A topic whose retention.bytes may delete an open message before expiryTime.
                    maxLength: 249
                    type: string
                  trend:
                    description: >-
                      Number of open dead letters over the last day, oldest first, with one entry for
                      each hour in which it changed.
                    items:
                      properties:
                        hour:
                          description: Start of the hour.
                          format: date-time
                          type: string
                        open:
                          description: Last count observed in that hour.
                          format: int64
                          maximum: 9007199254740991
                          minimum: 0
                          type: integer
                        peak:
                          description: Highest count observed in that hour.
                          format: int64
                          maximum: 9007199254740991
                          minimum: 0
                          type: integer
                      required:
                      - hour
                      - open
                      - peak
                      type: object
                    maxItems: 25
                    minItems: 1
                    type: array
                    x-kubernetes-list-type: atomic
                  unconfirmed:
                    description: >-
                      Open messages that may or may not have been processed. Omitted if there are
                      none.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  unowned:
                    description: >-
                      Dead letters of other groups that no queue on this topic owns. Omitted if there
                      are none.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  unsettled:
                    description: >-
                      Messages that were sent and have neither settled nor returned yet. They are not
                      open. Omitted if there are none.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                required:
                - messages
                type: object
                x-kubernetes-map-type: atomic
              broker:
                description: The Kafka cluster.
                properties:
                  clusterId:
                    description: ID of the Kafka cluster.
                    maxLength: 249
                    type: string
                  ledgerTopicId:
                    description: >-
                      Topic ID of the ledger, as kafka-topics.sh prints it. It is recorded when the
                      ledger is first seen, and changes only when you accept another ledger with the
                      annotation redrive.dev/accept-ledger.
                    maxLength: 64
                    type: string
                  plaintextLogin:
                    description: >-
                      A digest of spec.kafka, if the queue was already logging in without TLS before
                      that required sasl.allowPlaintext. It may go on doing so until spec.kafka changes.
                    maxLength: 64
                    type: string
                type: object
                x-kubernetes-map-type: atomic
              conditions:
                description: >-
                  The condition types are Supported, TopicReady, Ready, Replayable, Verified,
                  Suspended, Degraded, Reconciling and Stalled. With spec.payload, there is also
                  SchemasReady.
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
                maxItems: 16
                minItems: 1
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              observedGeneration:
                description: >-
                  The metadata.generation that this status describes, or -1 before the first
                  reconcile.
                format: int64
                maximum: 9007199254740991
                minimum: -1
                type: integer
              pause:
                description: >-
                  The pause that stops the queue's replays. If there are several, this is the
                  newest.
                properties:
                  by:
                    description: The user who created it, if that is known.
                    maxLength: 256
                    type: string
                  name:
                    description: Name of that DLQReplay.
                    maxLength: 253
                    type: string
                  reason:
                    description: Its spec.reason.
                    maxLength: 1024
                    type: string
                  since:
                    description: When it was created.
                    format: date-time
                    type: string
                required:
                - name
                type: object
                x-kubernetes-map-type: atomic
              recording:
                description: >-
                  Since when failures have been recorded in the topic, and the gaps in that
                  record.
                properties:
                  ends:
                    description: >-
                      Where up to 1,000 of its partitions ended. Redrive uses this to notice a
                      truncation.
                    items:
                      properties:
                        leaderEpoch:
                          description: Leader epoch at that time. Omitted if the brokers report none.
                          format: int32
                          maximum: 2147483647
                          minimum: 0
                          type: integer
                        offset:
                          description: Offset after the last record.
                          format: int64
                          maximum: 9007199254740991
                          minimum: 0
                          type: integer
                        partition:
                          description: Partition of the dead-letter topic.
                          format: int32
                          maximum: 2147483647
                          minimum: 0
                          type: integer
                      required:
                      - offset
                      - partition
                      type: object
                    maxItems: 1000
                    minItems: 1
                    type: array
                    x-kubernetes-list-type: atomic
                  gaps:
                    description: >-
                      The periods whose dead letters were lost or may have been. Each stays for seven
                      days after its end.
                    items:
                      properties:
                        cause:
                          description: What happened to the dead-letter topic.
                          enum:
                          - TopicDeleted
                          - Truncated
                          - NoLeader
                          - WritesRefused
                          type: string
                        from:
                          description: The earliest time at which a message that is missing can have failed.
                          format: date-time
                          type: string
                        messages:
                          description: >-
                            The open messages that were lost. More may have failed since the last count.
                            Omitted if none is known.
                          format: int64
                          maximum: 9007199254740991
                          minimum: 0
                          type: integer
                        until:
                          description: The latest such time. Omitted while the cause lasts.
                          format: date-time
                          type: string
                      required:
                      - cause
                      - from
                      type: object
                    maxItems: 16
                    minItems: 1
                    type: array
                    x-kubernetes-list-type: atomic
                  since:
                    description: >-
                      Every failure from this time on has had a dead letter in the current topic,
                      except in the gaps. Retention may have deleted it since. Omitted until the topic
                      takes dead letters.
                    format: date-time
                    type: string
                  topicId:
                    description: The ID that the topic last had. Redrive uses this to notice its deletion.
                    maxLength: 64
                    type: string
                type: object
                x-kubernetes-map-type: atomic
              replayTopics:
                description: >-
                  The topics that spec.replayTopic stands for. The Replayable condition is False
                  until each exists and the group reads it.
                items:
                  properties:
                    exists:
                      description: Whether the topic exists. Omitted if ACLs hide that.
                      type: boolean
                    name:
                      description: Name of the topic.
                      maxLength: 512
                      minLength: 1
                      type: string
                    otherReaders:
                      description: >-
                        Other groups that read the topic, and would receive replayed messages too.
                        Lists the first 10 that ACLs reveal.
                      items:
                        maxLength: 249
                        type: string
                      maxItems: 10
                      minItems: 1
                      type: array
                      x-kubernetes-list-type: atomic
                    readByGroup:
                      description: >-
                        Whether the group is subscribed to the topic or, while it has no members, has
                        offsets on it.
                      type: boolean
                  required:
                  - name
                  - readByGroup
                  type: object
                  x-kubernetes-map-type: atomic
                maxItems: 100
                minItems: 1
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              shareGroup:
                description: >-
                  Whether the group of a ConsumerGroupDLQ is a share group, whose consumers write
                  their own dead letters. A ShareGroupDLQ omits it.
                type: boolean
              sources:
                description: >-
                  The topics that the group reads or has read. A dead letter identifies its
                  source topic only by name, and a recreated topic restarts at offset 0, so a replay
                  uses these topic IDs to detect recreation.
                items:
                  properties:
                    earlier:
                      description: The IDs that the topic had before, oldest first. At most the last 10 are kept.
                      items:
                        properties:
                          id:
                            description: Topic ID, as kafka-topics.sh prints it.
                            maxLength: 64
                            minLength: 1
                            type: string
                          since:
                            description: When it was first seen.
                            format: date-time
                            type: string
                          until:
                            description: When it was last seen.
                            format: date-time
                            type: string
                        required:
                        - id
                        - since
                        - until
                        type: object
                      maxItems: 10
                      minItems: 1
                      type: array
                      x-kubernetes-list-type: atomic
                    id:
                      description: Topic ID, as kafka-topics.sh prints it.
                      maxLength: 64
                      minLength: 1
                      type: string
                    otherUntil:
                      description: If the topic was recreated, when it was last seen with a previous ID.
                      format: date-time
                      type: string
                    since:
                      description: When the topic was first seen with this ID.
                      format: date-time
                      type: string
                    topic:
                      description: Name of the topic.
                      maxLength: 249
                      minLength: 1
                      type: string
                  required:
                  - id
                  - since
                  - topic
                  type: object
                  x-kubernetes-map-type: atomic
                maxItems: 100
                minItems: 1
                type: array
                x-kubernetes-list-map-keys:
                - topic
                x-kubernetes-list-type: map
              topic:
                description: The dead-letter topic.
                properties:
                  id:
                    description: Topic ID, as kafka-topics.sh prints it. It changes when the topic is recreated.
                    maxLength: 64
                    type: string
                  name:
                    description: Name of the topic in use.
                    maxLength: 249
                    minLength: 1
                    type: string
                  partitions:
                    description: Number of partitions.
                    format: int32
                    maximum: 2147483647
                    minimum: 0
                    type: integer
                  replicationFactor:
                    description: Replication factor.
                    format: int32
                    maximum: 2147483647
                    minimum: 0
                    type: integer
                required:
                - name
                type: object
                x-kubernetes-map-type: atomic
              topicSeen:
                description: >-
                  Whether a ConsumerGroupDLQ that has no topic in its status could once read it.
                  That tells a deleted topic from one that the application has yet to create.
                type: boolean
            type: object
        required:
        - spec
        title: ConsumerGroupDLQ
        type: object
    served: true
    storage: true
    subresources:
      status: {}
