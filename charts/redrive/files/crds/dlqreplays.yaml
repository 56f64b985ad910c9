apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
  name: dlqreplays.redrive.dev
spec:
  group: redrive.dev
  names:
    categories:
    - redrive
    kind: DLQReplay
    plural: dlqreplays
    shortNames:
    - replay
    singular: dlqreplay
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Succeeded")].reason
      name: State
      type: string
    - jsonPath: .status.step.number
      name: Step
      type: integer
    - jsonPath: .status.progress.sent
      name: Sent
      type: integer
    - jsonPath: .status.progress.settled
      name: Settled
      type: integer
    - jsonPath: .status.progress.returned
      name: Returned
      type: integer
    - jsonPath: .status.progress.selected
      name: Selected
      type: integer
    - jsonPath: .status.progress.remaining
      name: Remaining
      type: integer
    - jsonPath: .spec.dlqRef.name
      name: Queue
      type: string
    - jsonPath: .status.preview.destination
      name: To
      type: string
    - jsonPath: .status.progress.dismissed
      name: Dismissed
      priority: 1
      type: integer
    - jsonPath: .status.preview.token
      name: Token
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .spec.reason
      name: Why
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Previews a replay of dead letters, then runs it at most once.
        properties:
          spec:
            description: |-
              Which dead letters to replay or dismiss, and how.

              Fields are immutable unless their description says otherwise, so that the preview always describes this spec.
            properties:
              PreviewToken:
                description: Not allowed. Use previewToken.
                maxLength: 80
                type: string
                x-kubernetes-validations:
                - message: misspelled field, so nothing is sent; write previewToken
                  rule: "false"
              Previewtoken:
                description: Not allowed. Use previewToken.
                maxLength: 80
                type: string
                x-kubernetes-validations:
                - message: misspelled field, so nothing is sent; write previewToken
                  rule: "false"
              action:
                default: Preview
                description: "Preview reports what a replay would do and changes nothing. Replay sends the messages. Dismiss marks them as handled without sending them. Can change once, from Preview to Replay or Dismiss, which requires previewToken. Pause stops the queue's running, automatic and new replays, until cancel is set or this DLQReplay is deleted. Default: Preview."
                enum:
                - Preview
                - Replay
                - Dismiss
                - Pause
                type: string
              allow:
                description: >-
                  Types of preview problems that you have checked and accept. Each then only
                  warns, and its messages are sent. Can change while action is Preview.
                items:
                  enum:
                  - NewerRecordSameKey
                  - LedgerWasLost
                  - PredatesQueue
                  - Republished
                  - EditUnfinished
                  - HeadersLost
                  - Tombstones
                  - AbortedOriginal
                  - FilterSuspect
                  - EditSuspect
                  - Paused
                  - SearchIncomplete
                  - RegistryUnavailable
                  maxLength: 64
                  type: string
                maxItems: 32
                minItems: 1
                type: array
                x-kubernetes-list-type: set
              allowInexactCopies:
                description: >-
                  If the original record is gone, send the dead letter's own key and value even
                  though the application serialized them again, as Spring Kafka and SmallRye do.
                  Such a copy can lack fields. Can change while action is Preview.
                type: boolean
              allowOtherReaders:
                description: >-
                  Other groups that are allowed to receive the replayed messages. Any other group
                  that reads a target topic blocks the replay. A trailing * matches a prefix, as
                  in cache-*; write \* for a literal one. Can change while action is Preview.
                items:
                  maxLength: 249
                  minLength: 1
                  type: string
                maxItems: 64
                minItems: 1
                type: array
                x-kubernetes-list-type: set
              allowUncommitted:
                description: >-
                  Send messages that the group has not committed past, as when its offsets
                  expired or it commits only successes. If it restarts below them, it receives them
                  twice. Can change while action is Preview.
                type: boolean
              canary:
                default:
                  initialStepSize: 10
                  maxStepSize: 1000
                  stepTimeoutSeconds: 60
                description: Step sizes, timeouts, and how many messages may return.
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
                    default: 10
                    description: "Number of messages in the first step, capped at maxStepSize. Default: 10."
                    format: int32
                    maximum: 1000000
                    minimum: 1
                    type: integer
                  maxReturned:
                    description: "How many messages may be dead-lettered again before the replay stops: a count such as 20, or a percentage such as 5%. A percentage applies to the number sent so far, or to 100 while fewer were sent. With a percentage, the replay also stops once five or more messages in a row have returned as whole steps. Defaults to 0, which stops at the first."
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
                    description: "Seconds to wait for a step to settle, counted from its last acknowledged send. Default: 60."
                    format: int32
                    maximum: 86400
                    minimum: 1
                    type: integer
                type: object
                x-kubernetes-validations:
                - message: canary cannot change; create a new DLQReplay
                  reason: FieldValueForbidden
                  rule: self == oldSelf
              cancel:
                default: false
                description: "Stop the replay permanently, or end the pause. Can be set at any time and cannot be undone. Default: false."
                type: boolean
                x-kubernetes-validations:
                - message: cancel cannot be undone; create a new DLQReplay for the remaining messages
                  reason: FieldValueForbidden
                  rule: self || !oldSelf
              dlqRef:
                description: The queue in this namespace whose dead letters are replayed.
                properties:
                  kind:
                    description: Kind of the queue. Defaults to ShareGroupDLQ.
                    enum:
                    - ShareGroupDLQ
                    - ConsumerGroupDLQ
                    nullable: true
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
                x-kubernetes-validations:
                - message: dlqRef cannot change; create a new DLQReplay
                  reason: FieldValueForbidden
                  rule: self == oldSelf
                - message: >-
                    one of its fields is null, as when a template leaves it empty; give it a value
                    or leave it out
                  rule: size(dyn(self)) == size([has(self.kind), has(self.name)].filter(isSet, isSet))
              edit:
                description: "Changes to make to each message before it is sent. Starting such a replay requires the verb edit on the queue. An edit is never inherited through previewToken or selection.remainderOf: state the same one."
                nullable: true
                properties:
                  removeHeaders:
                    description: Names of headers to remove.
                    items:
                      maxLength: 256
                      minLength: 1
                      type: string
                    maxItems: 32
                    minItems: 1
                    nullable: true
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
                    nullable: true
                    type: array
                    x-kubernetes-list-type: atomic
                  sealedValue:
                    description: >-
                      A new value for one message, encrypted to the leading operator process. kubectl
                      redrive edit sets it.
                    maxLength: 1048576
                    minLength: 1
                    nullable: true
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
                    nullable: true
                    type: array
                    x-kubernetes-list-type: atomic
                  skipUnchanged:
                    description: >-
                      Leave the messages that the edit does not change in the queue, instead of
                      sending them as they are.
                    nullable: true
                    type: boolean
                type: object
                x-kubernetes-validations:
                - message: the edit is empty; set rules, setHeaders or removeHeaders, or remove edit
                  rule: >-
                    has(self.rules) || has(self.sealedValue) || has(self.setHeaders) ||
                    has(self.removeHeaders)
                - message: sealedValue replaces the whole value; remove it or rules
                  rule: "!(has(self.rules) && has(self.sealedValue))"
                - message: >-
                    one of its fields is null, as when a template leaves it empty; give it a value
                    or leave it out
                  rule: >-
                    size(dyn(self)) == size([has(self.removeHeaders), has(self.rules),
                    has(self.sealedValue), has(self.setHeaders), has(self.skipUnchanged)].filter(isSet, isSet))
              messagesPerSecond:
                default: 100
                description: "Rate limit in messages per second; 1000000 means unlimited. Can change at any time. Default: 100."
                format: int32
                maximum: 1000000
                minimum: 1
                type: integer
              onInterruption:
                default: Stop
                description: "What to do if the operator process dies during the replay. Stop ends the replay with reason Interrupted. Resume lets the next operator process continue it. Default: Stop."
                enum:
                - Stop
                - Resume
                type: string
                x-kubernetes-validations:
                - message: onInterruption cannot change; create a new DLQReplay
                  reason: FieldValueForbidden
                  rule: self == oldSelf
              onUnsendable:
                default: Fail
                description: "What to do if a message cannot be sent safely. Fail blocks the replay, or stops it at that message. Skip leaves the message in the queue and sends the others. Can change while action is Preview. Default: Fail."
                enum:
                - Fail
                - Skip
                type: string
              preview-token:
                description: Not allowed. Use previewToken.
                maxLength: 80
                type: string
                x-kubernetes-validations:
                - message: misspelled field, so nothing is sent; write previewToken
                  rule: "false"
              previewToken:
                description: "Replay or dismiss exactly the messages of an earlier preview. Copy the value from status.preview.token of a DLQReplay in this namespace. Set it together with action: Replay or Dismiss; it is immutable after that."
                maxLength: 80
                minLength: 1
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: "not a preview token: copy status.preview.token of a DLQReplay, which is pv1- followed by 16 to 64 hexadecimal digits"
                  rule: self.matches('^pv1-[0-9a-f]{16,64}$')
              preview_token:
                description: Not allowed. Use previewToken.
                maxLength: 80
                type: string
                x-kubernetes-validations:
                - message: misspelled field, so nothing is sent; write previewToken
                  rule: "false"
              previewtoken:
                description: Not allowed. Use previewToken.
                maxLength: 80
                type: string
                x-kubernetes-validations:
                - message: misspelled field, so nothing is sent; write previewToken
                  rule: "false"
              reason:
                description: >-
                  Why you are replaying or dismissing the messages, recorded in the ledger. Can
                  change while action is Preview, including in the update that changes action.
                maxLength: 1024
                minLength: 1
                type: string
              reopen:
                description: "With action: Dismiss, undo the dismissal of the selected messages instead. Each returns to the state that it had, and nothing is sent. Requires selection.state: Dismissed or selection.dismissedBy. Can change while action is Preview."
                type: boolean
              selection:
                description: >-
                  Filters that a message must all match. If omitted, selects every message of the
                  group that has not been replayed to this target or dismissed.
                nullable: true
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
                    nullable: true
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
                    nullable: true
                    type: array
                    x-kubernetes-list-type: atomic
                  deadLettered:
                    description: When the messages were dead-lettered.
                    minProperties: 1
                    nullable: true
                    properties:
                      from:
                        description: "Start of the range, inclusive, with a time zone. Example: 2026-12-24T19:00:00Z. If omitted, there is no lower bound."
                        format: date-time
                        nullable: true
                        pattern: >-
                          ^(write a time with its zone like
                          2026-12-24T19:00:00Z){0}[-0-9]{10}[Tt][:0-9]{8}([.,][0-9]{1,9})?([Zz]|[-+][:0-9]{5})$
                        type: string
                      until:
                        description: "End of the range, exclusive, with a time zone. Example: 2026-12-24T21:00:00+01:00. If omitted, there is no upper bound."
                        format: date-time
                        nullable: true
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
                    - message: >-
                        one of its fields is null, as when a template leaves it empty; give it a value
                        or leave it out
                      rule: size(dyn(self)) == size([has(self.from), has(self.until)].filter(isSet, isSet))
                  dismissedBy:
                    description: >-
                      Select only the messages that this dismissal closed, and that are still
                      dismissed. Give its name or UID; it may already be deleted.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                    type: string
                  errorContains:
                    description: >-
                      Text to find in the broker's error message (the __dlq.errors.message header),
                      or in an application's exception class, message or stack trace, ignoring case.
                    maxLength: 256
                    minLength: 1
                    nullable: true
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
                    nullable: true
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
                    nullable: true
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
                    nullable: true
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  includeReplayed:
                    default: false
                    description: "Also select messages that were already replayed to this target or dismissed. Consumers then receive them a second time. Default: false."
                    nullable: true
                    type: boolean
                  keyEncoding:
                    description: "Encoding of keys: Text (as displayed), Hex (00000000000003e8) or Base64. Defaults to Text."
                    enum:
                    - Text
                    - Hex
                    - Base64
                    nullable: true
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
                    nullable: true
                    type: array
                    x-kubernetes-list-type: set
                  limit:
                    description: >-
                      Maximum number of messages to select. Within a source partition, the lowest
                      offsets come first.
                    format: int32
                    maximum: 1000000000
                    minimum: 1
                    nullable: true
                    type: integer
                  maxAttempts:
                    description: >-
                      Exclude messages that were already replayed and dead-lettered again at least
                      this many times.
                    format: int32
                    maximum: 32767
                    minimum: 1
                    nullable: true
                    type: integer
                  messageContains:
                    description: >-
                      Like errorContains, but case-sensitive. To search the payload, use
                      payloadContains.
                    maxLength: 256
                    minLength: 1
                    nullable: true
                    pattern: \S
                    type: string
                  minAttempts:
                    description: >-
                      Select only messages that were replayed and dead-lettered again at least this
                      many times, such as parked ones.
                    format: int32
                    maximum: 32767
                    minimum: 1
                    nullable: true
                    type: integer
                  minDeliveries:
                    description: Minimum delivery count.
                    format: int32
                    maximum: 32767
                    minimum: 1
                    nullable: true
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
                    nullable: true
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
                    nullable: true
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
                    nullable: true
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                    type: string
                  returned:
                    description: >-
                      If true, select only messages that returned from a replay. If false, leave
                      those out.
                    nullable: true
                    type: boolean
                  skipRepublished:
                    description: >-
                      Leave out messages of which the source topic has a later copy, as after a
                      script resent them. This reads the source to its end.
                    nullable: true
                    type: boolean
                  skipSuperseded:
                    description: >-
                      Leave out messages whose key has a newer record in the source topic. This reads
                      the source to its end.
                    nullable: true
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
                    nullable: true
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
                    nullable: true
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
                    nullable: true
                    type: array
                    x-kubernetes-list-type: set
                  state:
                    description: >-
                      Select only closed messages in this state, instead of open ones. A replay sends
                      them again.
                    enum:
                    - Replayed
                    - Dismissed
                    nullable: true
                    type: string
                  unconfirmed:
                    description: >-
                      Select only unconfirmed messages, which may or may not have been processed.
                      They count as open, and a default selection leaves them out, because consumers may
                      receive them a second time.
                    nullable: true
                    type: boolean
                  where:
                    description: "Conditions on the decoded message, in a subset of jq. All must be true. Example: ['.total.currency == \"CHF\"']."
                    items:
                      maxLength: 4096
                      minLength: 1
                      type: string
                    maxItems: 16
                    minItems: 1
                    nullable: true
                    type: array
                    x-kubernetes-list-type: atomic
                type: object
                x-kubernetes-validations:
                - message: >-
                    one of its fields is null, as when a template leaves it empty; give it a value
                    or leave it out
                  rule: >-
                    size(dyn(self)) == size([has(self.causes), has(self.contains),
                    has(self.deadLettered), has(self.dismissedBy), has(self.errorContains), has(self.excludeOffsets),
                    has(self.excludeSourceOffsets), has(self.headers), has(self.includeReplayed),
                    has(self.keyEncoding), has(self.keys), has(self.limit), has(self.maxAttempts),
                    has(self.messageContains), has(self.minAttempts), has(self.minDeliveries),
                    has(self.offsets), has(self.payloadContains), has(self.remainderOf), has(self.returned),
                    has(self.skipRepublished), has(self.skipSuperseded), has(self.sourceOffsets),
                    has(self.sourcePartitions), has(self.sourceTopics), has(self.state),
                    has(self.unconfirmed), has(self.where)].filter(isSet, isSet))
              strategy:
                default: Canary
                description: "Canary sends a few messages first, doubles the size of each step, and stops if more messages are dead-lettered again than canary.maxReturned allows. AllAtOnce sends everything in one step. Default: Canary."
                enum:
                - Canary
                - AllAtOnce
                type: string
                x-kubernetes-validations:
                - message: strategy cannot change; create a new DLQReplay
                  reason: FieldValueForbidden
                  rule: self == oldSelf
              suspend:
                default: false
                description: "Pause sending. Messages already sent are still tracked. Can change at any time. Default: false."
                type: boolean
              target:
                description: >-
                  Where to send the messages. If omitted, each goes to the queue's replayTopic,
                  or without one, back to its source topic.
                nullable: true
                properties:
                  errorHeaders:
                    description: >-
                      Whether to Drop or Keep the __dlq.errors.* headers. Defaults to Keep if topic
                      is set, and to Drop otherwise. The headers that an application's framework adds
                      are always dropped.
                    enum:
                    - Drop
                    - Keep
                    nullable: true
                    type: string
                  groupId:
                    description: >-
                      The group whose progress shows that a replayed message has settled. If omitted
                      or empty, a source or replay topic uses the group of the queue. Another topic
                      uses its only active share group or, if it has none, its only active consumer group.
                    maxLength: 249
                    nullable: true
                    type: string
                  keyHash:
                    description: >-
                      Hash function for partitioning by key. Murmur2 matches Java and KafkaJS, Crc32
                      matches librdkafka (C, .NET, Python, node-rdkafka), and Fnv1a matches Sarama
                      (Go). Defaults to Murmur2.
                    enum:
                    - Murmur2
                    - Crc32
                    - Fnv1a
                    nullable: true
                    type: string
                  partitioning:
                    default: Source
                    description: "Source keeps each message's partition number, and partitions by key if the target has no such partition. Key always partitions by key. Default: Source."
                    enum:
                    - Source
                    - Key
                    nullable: true
                    type: string
                  timestamp:
                    description: "Timestamp of each replayed record: Now or Original. Retention is based on this timestamp, so with Original an old record may be deleted before it is read. Defaults to Now."
                    enum:
                    - Now
                    - Original
                    nullable: true
                    type: string
                  toSource:
                    description: >-
                      Send each message back to its source topic, although the queue has a
                      replayTopic.
                    nullable: true
                    type: boolean
                  topic:
                    description: >-
                      Topic to send to. If omitted, each message goes to the queue's replayTopic, or
                      without one, back to its source topic.
                    maxLength: 249
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: "not a legal Kafka topic name: use letters, digits, '.', '_' and '-'"
                      rule: self.matches('^[a-zA-Z0-9._-]*$') && !(self in ['.', '..'])
                    - message: names that start with __ are reserved for Kafka's internal topics
                      rule: "!self.startsWith('__')"
                type: object
                x-kubernetes-validations:
                - fieldPath: .toSource
                  message: set either topic or toSource
                  rule: "!has(self.topic) || !has(self.toSource) || !self.toSource"
                - message: >-
                    one of its fields is null, as when a template leaves it empty; give it a value
                    or leave it out
                  rule: >-
                    size(dyn(self)) == size([has(self.errorHeaders), has(self.groupId),
                    has(self.keyHash), has(self.partitioning), has(self.timestamp), has(self.toSource),
                    has(self.topic)].filter(isSet, isSet))
              token:
                description: Not allowed. Use previewToken.
                maxLength: 80
                type: string
                x-kubernetes-validations:
                - message: misspelled field, so nothing is sent; write previewToken
                  rule: "false"
              trustSources:
                description: >-
                  Source topics that you know were not recreated, although their record
                  timestamps suggest it (the SourceRecreated problem). Can change while action is Preview.
                items:
                  maxLength: 249
                  minLength: 1
                  type: string
                  x-kubernetes-validations:
                  - message: "not a legal Kafka topic name: use letters, digits, '.', '_' and '-'"
                    rule: self.matches('^[a-zA-Z0-9._-]*$') && !(self in ['.', '..'])
                  - message: names that start with __ are reserved for Kafka's internal topics
                    rule: "!self.startsWith('__')"
                maxItems: 256
                minItems: 1
                type: array
                x-kubernetes-list-type: set
              ttlSecondsAfterFinished:
                description: >-
                  Delete this DLQReplay this many seconds after it finishes or, for an unused
                  preview, after status.preview.takenAt. If omitted, it is kept. Can change at any
                  time.
                format: int32
                maximum: 2147483647
                minimum: 0
                type: integer
            required:
            - dlqRef
            type: object
            x-kubernetes-validations:
            - fieldPath: .reason
              message: >-
                reason cannot change once action is Replay or Dismiss, because the ledger
                records it
              reason: FieldValueForbidden
              rule: >-
                oldSelf.action == 'Preview' || (has(self.reason) == has(oldSelf.reason) &&
                (!has(self.reason) || self.reason == oldSelf.reason))
            - fieldPath: .selection
              message: >-
                selection cannot change, because the preview is based on it; create a new
                DLQReplay
              reason: FieldValueForbidden
              rule: >-
                has(self.selection) == has(oldSelf.selection) && (!has(self.selection) ||
                self.selection == oldSelf.selection)
            - fieldPath: .target
              message: target cannot change, because the preview is based on it; create a new DLQReplay
              reason: FieldValueForbidden
              rule: >-
                has(self.target) == has(oldSelf.target) && (!has(self.target) || self.target ==
                oldSelf.target)
            - fieldPath: .edit
              message: edit cannot change, because the preview is based on it; create a new DLQReplay
              reason: FieldValueForbidden
              rule: >-
                has(self.edit) == has(oldSelf.edit) && (!has(self.edit) || self.edit ==
                oldSelf.edit)
            - fieldPath: .action
              message: "action cannot change once it is Replay or Dismiss; set cancel: true to stop a replay"
              reason: FieldValueForbidden
              rule: oldSelf.action == 'Preview' || self.action == oldSelf.action
            - fieldPath: .previewToken
              message: starting a preview requires its token; copy status.preview.token
              reason: FieldValueRequired
              rule: >-
                oldSelf.action != 'Preview' || self.action == 'Preview' ||
                has(self.previewToken)
            - fieldPath: .action
              message: >-
                action cannot change after cancel; create a new DLQReplay for the remaining
                messages
              reason: FieldValueForbidden
              rule: "!oldSelf.cancel || self.action == oldSelf.action"
            - fieldPath: .previewToken
              message: "previewToken requires action: Replay or action: Dismiss"
              reason: FieldValueForbidden
              rule: self.action != 'Preview' || !has(self.previewToken)
            - fieldPath: .previewToken
              message: >-
                previewToken cannot change once action is Replay or Dismiss; create a new
                DLQReplay
              reason: FieldValueForbidden
              rule: >-
                oldSelf.action == 'Preview' || (has(self.previewToken) ==
                has(oldSelf.previewToken) && (!has(self.previewToken) || self.previewToken == oldSelf.previewToken))
            - fieldPath: .allowOtherReaders
              message: >-
                allowOtherReaders cannot change once action is Replay or Dismiss; create a new
                DLQReplay
              reason: FieldValueForbidden
              rule: >-
                oldSelf.action == 'Preview' || (has(self.allowOtherReaders) ==
                has(oldSelf.allowOtherReaders) && (!has(self.allowOtherReaders) || self.allowOtherReaders ==
                oldSelf.allowOtherReaders))
            - fieldPath: .allow
              message: allow cannot change once action is Replay or Dismiss; create a new DLQReplay
              reason: FieldValueForbidden
              rule: >-
                oldSelf.action == 'Preview' || (has(self.allow) == has(oldSelf.allow) &&
                (!has(self.allow) || self.allow == oldSelf.allow))
            - fieldPath: .onUnsendable
              message: >-
                onUnsendable cannot change once action is Replay or Dismiss; create a new
                DLQReplay
              reason: FieldValueForbidden
              rule: oldSelf.action == 'Preview' || self.onUnsendable == oldSelf.onUnsendable
            - fieldPath: .trustSources
              message: >-
                trustSources cannot change once action is Replay or Dismiss; create a new
                DLQReplay
              reason: FieldValueForbidden
              rule: >-
                oldSelf.action == 'Preview' || (has(self.trustSources) ==
                has(oldSelf.trustSources) && (!has(self.trustSources) || self.trustSources == oldSelf.trustSources))
            - fieldPath: .allowInexactCopies
              message: >-
                allowInexactCopies cannot change once action is Replay or Dismiss; create a new
                DLQReplay
              reason: FieldValueForbidden
              rule: >-
                oldSelf.action == 'Preview' || (has(self.allowInexactCopies) &&
                self.allowInexactCopies) == (has(oldSelf.allowInexactCopies) && oldSelf.allowInexactCopies)
            - fieldPath: .allowUncommitted
              message: >-
                allowUncommitted cannot change once action is Replay or Dismiss; create a new
                DLQReplay
              reason: FieldValueForbidden
              rule: >-
                oldSelf.action == 'Preview' || (has(self.allowUncommitted) &&
                self.allowUncommitted) == (has(oldSelf.allowUncommitted) && oldSelf.allowUncommitted)
            - fieldPath: .reopen
              message: reopen cannot change once action is Replay or Dismiss; create a new DLQReplay
              reason: FieldValueForbidden
              rule: >-
                oldSelf.action == 'Preview' || (has(self.reopen) && self.reopen) ==
                (has(oldSelf.reopen) && oldSelf.reopen)
            - fieldPath: .reopen
              message: "reopen undoes dismissals: it requires action: Dismiss, and selection.state: Dismissed or selection.dismissedBy"
              reason: FieldValueForbidden
              rule: "!has(self.reopen) || !self.reopen || (self.action != 'Replay' && (has(self.selection) ? (has(self.selection.state) ? self.selection.state == 'Dismissed' : has(self.selection.dismissedBy)) : has(self.previewToken)))"
            - fieldPath: .action
              message: >-
                a pause stops every replay of its queue; create it as a new DLQReplay with only
                dlqRef, action and reason
              reason: FieldValueForbidden
              rule: >-
                self.action != 'Pause' || !(has(self.selection) || has(self.target) ||
                has(self.edit) || has(self.previewToken))
            - message: >-
                previewToken, selection, target or edit is null, as when a template leaves it
                empty; give it a value or leave it out
              rule: >-
                size(dyn(self)) == size([has(self.PreviewToken), has(self.Previewtoken),
                has(self.action), has(self.allow), has(self.allowInexactCopies),
                has(self.allowOtherReaders), has(self.allowUncommitted), has(self.canary), has(self.cancel),
                has(self.dlqRef), has(self.edit), has(self.messagesPerSecond), has(self.onInterruption),
                has(self.onUnsendable), has(self.preview__dash__token), has(self.previewToken),
                has(self.preview_token), has(self.previewtoken), has(self.reason), has(self.reopen),
                has(self.selection), has(self.strategy), has(self.suspend), has(self.target),
                has(self.token), has(self.trustSources),
                has(self.ttlSecondsAfterFinished)].filter(isSet, isSet))
          status:
            default:
              observedGeneration: -1
            description: The preview, progress and result of the replay.
            properties:
              allowedPauses:
                description: >-
                  UIDs of the pauses that spec.allow overrode when the replay started. Any other
                  holds it.
                items:
                  maxLength: 64
                  type: string
                maxItems: 100
                minItems: 1
                type: array
                x-kubernetes-list-type: atomic
              approval:
                description: Set once the replay has been started, if its queue requires an approval for it.
                properties:
                  approvedBy:
                    description: The user whose approval the operator has accepted.
                    maxLength: 1024
                    type: string
                  declined:
                    description: Set if an approver has turned the replay down. It then ends as Cancelled.
                    properties:
                      by:
                        description: The approver.
                        maxLength: 1024
                        type: string
                      reason:
                        description: The reason that they gave.
                        maxLength: 1024
                        type: string
                    required:
                    - by
                    - reason
                    type: object
                  id:
                    description: >-
                      Identifies this object's UID, action, token and overrides. An approver copies
                      it to the annotation redrive.dev/approval-id.
                    maxLength: 64
                    type: string
                required:
                - id
                type: object
                x-kubernetes-map-type: atomic
              cause:
                description: >-
                  The message of Succeeded without its advice, or while a step runs, without its
                  counts. It is set if the two differ.
                maxLength: 4096
                type: string
              completionTime:
                description: When the replay finished, successfully or not.
                format: date-time
                type: string
              conditions:
                description: >-
                  Previewed reports whether the preview is ready. Succeeded summarizes the
                  replay; Complete, Failed, Finished, Reconciling, Stalled, Suspended and Interrupted are
                  derived from it.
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
              continuedBy:
                description: >-
                  The later DLQReplay that took over the messages that this one left. The counts
                  in progress do not change with it.
                maxLength: 253
                minLength: 1
                type: string
              expired:
                description: >-
                  Dead-letter offsets of the messages in progress.expired. Set once the replay
                  has finished. A long list is truncated.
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
                  x-kubernetes-map-type: atomic
                maxItems: 1000
                minItems: 1
                type: array
                x-kubernetes-list-map-keys:
                - partition
                x-kubernetes-list-type: map
              inDoubt:
                description: >-
                  Offsets of dead letters in a batch whose outcome is not recorded yet. No replay
                  selects them until it is.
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
                  x-kubernetes-map-type: atomic
                maxItems: 1000
                minItems: 1
                type: array
                x-kubernetes-list-map-keys:
                - partition
                x-kubernetes-list-type: map
              nextSteps:
                description: >-
                  What to do after the replay has finished or was paused, the recommended step
                  first.
                items:
                  properties:
                    command:
                      description: The arguments of kubectl redrive that take the step, without the namespace.
                      maxLength: 4096
                      type: string
                    description:
                      description: When or why to take the step, in a few words.
                      maxLength: 256
                      type: string
                    messages:
                      description: Number of messages that the step applies to.
                      format: int64
                      maximum: 9007199254740991
                      minimum: 0
                      type: integer
                    recommended:
                      description: Whether this is the step to take first. Exactly one is.
                      type: boolean
                    tolerance:
                      description: The tolerance to replay with.
                      maxLength: 16
                      maximum: 1000000000
                      minimum: 0
                      pattern: >-
                        ^(write a count like 20 or a percentage like
                        5%){0}([0-9]{1,9}|(100|[0-9]{1,2}(\.[0-9]{1,2})?) ?%)$
                      x-kubernetes-int-or-string: true
                    type:
                      description: Type of the step, such as SendRest or DismissReturned.
                      maxLength: 64
                      type: string
                  required:
                  - command
                  - description
                  - messages
                  - recommended
                  - type
                  type: object
                  x-kubernetes-map-type: atomic
                maxItems: 16
                minItems: 1
                type: array
                x-kubernetes-list-type: atomic
              observedGeneration:
                description: >-
                  The metadata.generation that this status describes, or -1 before the first
                  reconcile.
                format: int64
                maximum: 9007199254740991
                minimum: -1
                type: integer
              owner:
                description: The operator process that runs the replay.
                properties:
                  identity:
                    description: Identity of the process, as it appears in the leader election Lease.
                    maxLength: 253
                    minLength: 1
                    type: string
                  since:
                    description: When the process took ownership of this replay.
                    format: date-time
                    type: string
                required:
                - identity
                - since
                type: object
                x-kubernetes-map-type: atomic
              pace:
                description: What limits the speed of the replay, and when it should finish.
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
                x-kubernetes-map-type: atomic
              pause:
                description: The pause of the queue that holds this replay.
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
              preview:
                description: What a replay would do.
                properties:
                  alreadyReplayed:
                    description: Selected messages that were replayed before.
                    properties:
                      lastReplay:
                        description: The DLQReplay that did so, as namespace/name.
                        maxLength: 512
                        type: string
                      lastTime:
                        description: When a matching message, selected or not, was last replayed or dismissed.
                        format: date-time
                        type: string
                      messages:
                        description: The number of messages.
                        format: int64
                        maximum: 9007199254740991
                        minimum: 0
                        type: integer
                    required:
                    - messages
                    type: object
                  bounds:
                    description: The offsets of the dead-letter topic that were scanned.
                    items:
                      properties:
                        from:
                          description: The first offset.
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
                          description: The offset after the last.
                          format: int64
                          maximum: 9007199254740991
                          minimum: 0
                          type: integer
                      required:
                      - from
                      - partition
                      - until
                      type: object
                    maxItems: 10000
                    minItems: 1
                    type: array
                    x-kubernetes-list-map-keys:
                    - partition
                    x-kubernetes-list-type: map
                  breakdown:
                    description: >-
                      Message counts by source topic, cause and hour, most frequent first. At most 20
                      rows.
                    items:
                      properties:
                        cause:
                          description: Why they were dead-lettered.
                          enum:
                          - Rejected
                          - DeliveryLimit
                          - Other
                          type: string
                        count:
                          description: The number of messages.
                          format: int64
                          maximum: 9007199254740991
                          minimum: 0
                          type: integer
                        hour:
                          description: The hour (UTC) in which they were dead-lettered.
                          format: date-time
                          type: string
                        sourceTopic:
                          description: The source topic.
                          maxLength: 249
                          minLength: 1
                          type: string
                      required:
                      - cause
                      - count
                      - hour
                      - sourceTopic
                      type: object
                    maxItems: 20
                    minItems: 1
                    type: array
                    x-kubernetes-list-type: atomic
                  criteria:
                    description: The selection in words, without the target.
                    maxLength: 1024
                    type: string
                  destination:
                    description: The target topic. If there are several, the first and the number of others.
                    maxLength: 300
                    type: string
                  edit:
                    description: Present if the spec has an edit, which confirms that the operator applies it.
                    properties:
                      alreadyEdited:
                        description: >-
                          Messages that returned from a replay with the same edit. They are sent without
                          applying it again.
                        format: int64
                        maximum: 9007199254740991
                        minimum: 0
                        type: integer
                      changed:
                        description: Messages that the edit changes.
                        format: int64
                        maximum: 9007199254740991
                        minimum: 0
                        type: integer
                      changedOffsets:
                        description: >-
                          The dead letters of all changed messages, for an approver. Omitted unless the
                          queue requires approval, or if they are too scattered to list.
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
                      changedSample:
                        description: >-
                          The dead letters of the first 20 changed messages. A query with the same edit
                          returns their differences.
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
                        maxItems: 20
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: atomic
                      digest:
                        description: Identifies the edit in the ledger and in the redrive.edited header.
                        maxLength: 64
                        type: string
                      failed:
                        description: Messages that cannot be edited. They are never sent.
                        format: int64
                        maximum: 9007199254740991
                        minimum: 0
                        type: integer
                      failedSample:
                        description: The dead letters of the first 20 messages that cannot be edited.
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
                        maxItems: 20
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: atomic
                      failures:
                        description: Why they cannot be edited, most frequent first.
                        items:
                          properties:
                            messages:
                              description: The number of messages.
                              format: int64
                              maximum: 9007199254740991
                              minimum: 0
                              type: integer
                            reason:
                              description: The reason for one of them.
                              maxLength: 256
                              type: string
                          required:
                          - messages
                          - reason
                          type: object
                        maxItems: 10
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: atomic
                      unchanged:
                        description: Messages that it leaves as they are.
                        format: int64
                        maximum: 9007199254740991
                        minimum: 0
                        type: integer
                    required:
                    - alreadyEdited
                    - changed
                    - digest
                    - failed
                    - unchanged
                    type: object
                  entries:
                    description: >-
                      The number of their dead letters. A broker may write more than one for a
                      message.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  evaluationTime:
                    description: Equal to takenAt.
                    format: date-time
                    type: string
                  filters:
                    description: >-
                      Present if the selection has where or contains, which confirms that the
                      operator applied them.
                    properties:
                      cautions:
                        description: Reasons why selection.where may match other messages than intended.
                        items:
                          maxLength: 256
                          type: string
                        maxItems: 8
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: atomic
                      failed:
                        description: Messages that do not match because an expression failed on them.
                        properties:
                          messages:
                            description: The number of messages.
                            format: int64
                            maximum: 9007199254740991
                            minimum: 0
                            type: integer
                          reason:
                            description: The reason for one of them.
                            maxLength: 256
                            type: string
                        required:
                        - messages
                        - reason
                        type: object
                      hidden:
                        description: >-
                          The number of messages that do not match because the result depends on what the
                          queue masks.
                        format: int64
                        maximum: 9007199254740991
                        minimum: 0
                        type: integer
                      missingPaths:
                        description: Paths in selection.where that no scanned message has.
                        items:
                          properties:
                            nearest:
                              description: >-
                                The nearest path that exists. A status gives only another spelling of the path,
                                or the part of it that exists.
                              maxLength: 256
                              type: string
                            path:
                              description: The path. A status omits names that look like data.
                              maxLength: 256
                              type: string
                          required:
                          - path
                          type: object
                        maxItems: 32
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: atomic
                      undecodable:
                        description: Messages that do not match because their value cannot be decoded.
                        properties:
                          messages:
                            description: The number of messages.
                            format: int64
                            maximum: 9007199254740991
                            minimum: 0
                            type: integer
                          reason:
                            description: The reason for one of them.
                            maxLength: 256
                            type: string
                        required:
                        - messages
                        - reason
                        type: object
                    type: object
                  format:
                    description: The format of a ConsumerGroupDLQ's dead letters. Absent for a ShareGroupDLQ.
                    enum:
                    - Spring
                    - SpringRetryTopics
                    - SpringCloudStream
                    - Connect
                    - Streams
                    - SmallRye
                    - Custom
                    type: string
                  foundOriginals:
                    description: >-
                      Selected messages whose original the queue's findOriginals has found. They do
                      not count as withoutCoordinates.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  holds:
                    description: Selected messages that an automatic replay leaves to a user, by problem.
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
                  lastFailureTime:
                    description: When the newest selected message was dead-lettered.
                    format: date-time
                    type: string
                  ledgerAsOf:
                    description: The time up to which the ledger was read. Absent if there is no ledger yet.
                    format: date-time
                    type: string
                  leftOut:
                    description: >-
                      Dead letters within the bounds that the preview left out, and that its replay
                      therefore leaves out too. Absent if there are none or too many to list.
                    properties:
                      inDoubt:
                        description: Dead letters that another replay was about to send.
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
                      withoutRecord:
                        description: >-
                          Dead letters for source offsets that hold no record, such as transaction
                          markers.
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
                    type: object
                  mappingDigest:
                    description: >-
                      A digest of the ConsumerGroupDLQ's format and custom mapping, which the token
                      covers.
                    maxLength: 64
                    type: string
                  messages:
                    description: The number of distinct messages selected.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  otherOpen:
                    description: >-
                      Open messages of the queue that are not selected, including unconfirmed ones.
                      Omitted if they could not be counted.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  otherUnconfirmed:
                    description: The unconfirmed messages among otherOpen. Omitted if there are none.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  payload:
                    description: Where the records to send would be read from.
                    properties:
                      copyOnly:
                        description: >-
                          Messages of which only the payload embedded in the dead letter is left. Brokers
                          embed no headers.
                        format: int64
                        maximum: 9007199254740991
                        minimum: 0
                        type: integer
                      original:
                        description: Messages whose original record, with headers, is still in the source topic.
                        format: int64
                        maximum: 9007199254740991
                        minimum: 0
                        type: integer
                      unavailable:
                        description: Messages with neither an original record nor an embedded payload.
                        format: int64
                        maximum: 9007199254740991
                        minimum: 0
                        type: integer
                    required:
                    - copyOnly
                    - original
                    - unavailable
                    type: object
                  problems:
                    description: Problems that a replay would have, blocking ones first.
                    items:
                      properties:
                        blocking:
                          description: Whether the problem prevents the replay from starting.
                          type: boolean
                        cause:
                          description: The message without its remedies. It is set if there are any.
                          maxLength: 4096
                          type: string
                        message:
                          description: The cause and how to fix it.
                          maxLength: 4096
                          type: string
                        messages:
                          description: Number of affected messages.
                          format: int64
                          maximum: 9007199254740991
                          minimum: 0
                          type: integer
                        remedies:
                          description: Ways to resolve the problem, the recommended one first.
                          items:
                            properties:
                              command:
                                description: A command that carries out a remedy without settings.
                                maxLength: 1024
                                minLength: 1
                                type: string
                              description:
                                description: >-
                                  What the settings achieve, or without settings, what to do. It starts with a
                                  verb.
                                maxLength: 2048
                                type: string
                              settings:
                                description: The fields of a DLQReplay to set.
                                items:
                                  properties:
                                    field:
                                      description: Path of the field below spec, such as target.keyHash.
                                      maxLength: 64
                                      type: string
                                    offsets:
                                      description: The value of a field that lists offsets of the dead-letter topic.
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
                                    values:
                                      description: The value, or the entries of a list.
                                      items:
                                        maxLength: 1024
                                        type: string
                                      maxItems: 100
                                      minItems: 1
                                      type: array
                                      x-kubernetes-list-type: atomic
                                  required:
                                  - field
                                  type: object
                                maxItems: 8
                                minItems: 1
                                type: array
                                x-kubernetes-list-type: atomic
                            required:
                            - description
                            type: object
                          maxItems: 8
                          minItems: 1
                          type: array
                          x-kubernetes-list-type: atomic
                        subtype:
                          description: >-
                            Set only in a status from before 0.5.0, where it names the problem in place of
                            type.
                          maxLength: 64
                          type: string
                        type:
                          description: Name of the problem, such as TooLarge or NotCommitted.
                          maxLength: 64
                          type: string
                      required:
                      - blocking
                      - message
                      - messages
                      - type
                      type: object
                    maxItems: 100
                    minItems: 1
                    type: array
                    x-kubernetes-list-type: atomic
                  quotes:
                    description: >-
                      The other DLQReplay that spec.previewToken comes from. Its selection and target
                      are used.
                    maxLength: 253
                    type: string
                  received:
                    description: >-
                      Selected messages that the group has received since they failed, through
                      another group's replay.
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
                        maxItems: 256
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: atomic
                      replay:
                        description: The latest DLQReplay that delivered any of them, as namespace/name.
                        maxLength: 512
                        type: string
                    required:
                    - messages
                    - replay
                    type: object
                  reopening:
                    description: >-
                      What reopening the messages would do. Present if the selection takes only
                      dismissed ones.
                    properties:
                      closed:
                        description: >-
                          Messages that would stay closed, because another replay or dismissal closed
                          them too.
                        format: int64
                        maximum: 9007199254740991
                        minimum: 0
                        type: integer
                      unconfirmed:
                        description: Messages that would be unconfirmed.
                        format: int64
                        maximum: 9007199254740991
                        minimum: 0
                        type: integer
                    required:
                    - closed
                    - unconfirmed
                    type: object
                  replayTopic:
                    description: The queue's spec.replayTopic.name, if the messages go there.
                    maxLength: 249
                    type: string
                  sample:
                    description: A sample of at most 20 selected messages.
                    items:
                      properties:
                        attempt:
                          description: The attempt number that this replay would have, starting at 1.
                          format: int32
                          maximum: 2147483647
                          minimum: 1
                          type: integer
                        cause:
                          description: Why it was dead-lettered.
                          enum:
                          - Rejected
                          - DeliveryLimit
                          - Other
                          type: string
                        deadLetteredAt:
                          description: When it was dead-lettered.
                          format: date-time
                          type: string
                        deliveries:
                          description: Its delivery count.
                          format: int32
                          maximum: 2147483647
                          minimum: 0
                          type: integer
                        message:
                          description: The broker's error text, or the class of the application's root exception.
                          maxLength: 1024
                          type: string
                        offset:
                          description: Offset of its dead letter.
                          format: int64
                          maximum: 9007199254740991
                          minimum: 0
                          type: integer
                        origin:
                          description: The record that a producer first wrote, if source is a replayed record.
                          maxLength: 300
                          type: string
                        partition:
                          description: Partition of its dead letter.
                          format: int32
                          maximum: 2147483647
                          minimum: 0
                          type: integer
                        replayedAt:
                          description: When it was last replayed.
                          format: date-time
                          type: string
                        source:
                          description: The coordinates of the record that failed, as topic-partition@offset.
                          maxLength: 300
                          type: string
                        target:
                          description: The topic that it would be sent to.
                          maxLength: 249
                          type: string
                      required:
                      - attempt
                      - cause
                      - deadLetteredAt
                      - message
                      - offset
                      - partition
                      - target
                      type: object
                    maxItems: 20
                    minItems: 1
                    type: array
                    x-kubernetes-list-type: atomic
                  scope:
                    description: >-
                      The part of the summary that says which messages are selected and which are
                      skipped.
                    maxLength: 4096
                    type: string
                  selectedOffsets:
                    description: >-
                      The selected dead letters, which automatic replay leaves alone while they are
                      reserved or await an approval. Omitted if the queue has neither automatic replay
                      nor approvals, or if they are too scattered to list.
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
                  selection:
                    description: "The selection and target in words, such as: every dead letter of the group, back to orders."
                    maxLength: 1024
                    type: string
                  selectionVersion:
                    description: >-
                      The version of the spec that the operator applied. Nothing can start from a
                      preview whose version is too low for its spec. Absent means 1.
                    format: int32
                    maximum: 2147483647
                    minimum: 2
                    type: integer
                  sendable:
                    description: >-
                      How many of the selected messages a replay would send, once it skips those that
                      cannot be sent.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  settlement:
                    description: "What it means that a message has settled, if the group of a ConsumerGroupDLQ settles it. Confirmed: every failure would show. NoFailureSeen: one could go unnoticed."
                    enum:
                    - Confirmed
                    - NoFailureSeen
                    type: string
                  summary:
                    description: A one-line summary that starts with any problems.
                    maxLength: 4096
                    type: string
                  takenAt:
                    description: When the preview was taken.
                    format: date-time
                    type: string
                  targets:
                    description: The topics that the messages would be sent to.
                    items:
                      properties:
                        authorized:
                          description: Whether the credentials of the queue may write to it.
                          type: boolean
                        exists:
                          description: Whether the topic exists.
                          type: boolean
                        groups:
                          description: Every group that reads the topic or still has offsets for it.
                          items:
                            properties:
                              groupId:
                                description: The group ID.
                                maxLength: 1024
                                type: string
                              members:
                                description: The current number of members, as far as they are visible.
                                format: int32
                                maximum: 2147483647
                                minimum: 0
                                type: integer
                              type:
                                description: The group type.
                                enum:
                                - Share
                                - Consumer
                                - Classic
                                - Streams
                                - Other
                                type: string
                              willReceive:
                                description: Whether it would receive the messages.
                                type: boolean
                            required:
                            - groupId
                            - members
                            - type
                            - willReceive
                            type: object
                          maxItems: 100
                          minItems: 1
                          type: array
                          x-kubernetes-list-map-keys:
                          - groupId
                          x-kubernetes-list-type: map
                        liveConsumers:
                          description: The number of members of the settling group that currently read it.
                          format: int32
                          maximum: 2147483647
                          minimum: 0
                          type: integer
                        messages:
                          description: The number of messages that would be sent to it.
                          format: int64
                          maximum: 9007199254740991
                          minimum: 0
                          type: integer
                        topic:
                          description: Name of the topic.
                          maxLength: 249
                          minLength: 1
                          type: string
                      required:
                      - authorized
                      - exists
                      - liveConsumers
                      - messages
                      - topic
                      type: object
                    maxItems: 256
                    minItems: 1
                    type: array
                    x-kubernetes-list-map-keys:
                    - topic
                    x-kubernetes-list-type: map
                  token:
                    description: Identifies exactly this set of messages.
                    maxLength: 80
                    minLength: 1
                    type: string
                  withoutCoordinates:
                    description: >-
                      Selected messages whose dead letter does not say where they came from. They
                      need spec.target.topic, and sending them to a topic that the group reads closes
                      them. Omitted if there are none.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                required:
                - entries
                - evaluationTime
                - messages
                - summary
                - takenAt
                - token
                type: object
                x-kubernetes-map-type: atomic
              problems:
                description: >-
                  The problems that blocked the replay when it was started. They can differ from
                  those of the preview.
                items:
                  properties:
                    blocking:
                      description: Whether the problem prevents the replay from starting.
                      type: boolean
                    cause:
                      description: The message without its remedies. It is set if there are any.
                      maxLength: 4096
                      type: string
                    message:
                      description: The cause and how to fix it.
                      maxLength: 4096
                      type: string
                    messages:
                      description: Number of affected messages.
                      format: int64
                      maximum: 9007199254740991
                      minimum: 0
                      type: integer
                    remedies:
                      description: Ways to resolve the problem, the recommended one first.
                      items:
                        properties:
                          command:
                            description: A command that carries out a remedy without settings.
                            maxLength: 1024
                            minLength: 1
                            type: string
                          description:
                            description: >-
                              What the settings achieve, or without settings, what to do. It starts with a
                              verb.
                            maxLength: 2048
                            type: string
                          settings:
                            description: The fields of a DLQReplay to set.
                            items:
                              properties:
                                field:
                                  description: Path of the field below spec, such as target.keyHash.
                                  maxLength: 64
                                  type: string
                                offsets:
                                  description: The value of a field that lists offsets of the dead-letter topic.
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
                                values:
                                  description: The value, or the entries of a list.
                                  items:
                                    maxLength: 1024
                                    type: string
                                  maxItems: 100
                                  minItems: 1
                                  type: array
                                  x-kubernetes-list-type: atomic
                              required:
                              - field
                              type: object
                            maxItems: 8
                            minItems: 1
                            type: array
                            x-kubernetes-list-type: atomic
                        required:
                        - description
                        type: object
                      maxItems: 8
                      minItems: 1
                      type: array
                      x-kubernetes-list-type: atomic
                    subtype:
                      description: >-
                        Set only in a status from before 0.5.0, where it names the problem in place of
                        type.
                      maxLength: 64
                      type: string
                    type:
                      description: Name of the problem, such as TooLarge or NotCommitted.
                      maxLength: 64
                      type: string
                  required:
                  - blocking
                  - message
                  - messages
                  - type
                  type: object
                  x-kubernetes-map-type: atomic
                maxItems: 100
                minItems: 1
                type: array
                x-kubernetes-list-type: atomic
              progress:
                description: Message counts by state.
                properties:
                  dismissed:
                    description: "Messages marked as handled by action: Dismiss."
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  expired:
                    description: Sent messages that retention deleted before the group processed them.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  inDoubt:
                    description: Messages in a batch whose outcome is not recorded yet.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  otherOpen:
                    description: >-
                      Open messages of the queue that this replay did not select, as of when it
                      finished.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  remaining:
                    description: Selected messages that have not been sent, dismissed, reopened or skipped.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  reopened:
                    description: "Messages whose dismissal was undone by reopen: true."
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  returned:
                    description: Sent messages that were dead-lettered again.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  selected:
                    description: Messages selected by the preview.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  sent:
                    description: Messages that were written to the target.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  settled:
                    description: Sent messages that the group has finished processing.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  skipped:
                    description: >-
                      Messages skipped because compaction removed them, because a newer dead letter
                      of the same message is selected, or because they cannot be sent and onUnsendable
                      is Skip.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  uncertain:
                    description: Messages whose send was interrupted. They may or may not have been delivered.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  unconfirmed:
                    description: >-
                      Messages that were sent but may never have been processed, including uncertain
                      and expired ones. They stay open. Omitted if there are none.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  unsettled:
                    description: >-
                      Sent messages that have not been seen to settle or return, and are not
                      unconfirmed. Set once the replay has finished.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                required:
                - expired
                - inDoubt
                - remaining
                - returned
                - selected
                - sent
                - settled
                - skipped
                - uncertain
                type: object
                x-kubernetes-map-type: atomic
              rejected:
                description: >-
                  Offsets of dead letters that were skipped because the broker rejected their
                  records. The list may be incomplete.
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
                  x-kubernetes-map-type: atomic
                maxItems: 1000
                minItems: 1
                type: array
                x-kubernetes-list-map-keys:
                - partition
                x-kubernetes-list-type: map
              returned:
                description: The first 50 messages that were sent and then dead-lettered again.
                items:
                  properties:
                    cause:
                      description: Why it was dead-lettered again.
                      enum:
                      - Rejected
                      - DeliveryLimit
                      - Other
                      type: string
                    deadLetterOffset:
                      description: Offset of the new dead letter.
                      format: int64
                      maximum: 9007199254740991
                      minimum: 0
                      type: integer
                    deadLetterPartition:
                      description: Partition of the new dead letter.
                      format: int32
                      maximum: 2147483647
                      minimum: 0
                      type: integer
                    deliveries:
                      description: Delivery count of the replayed record.
                      format: int32
                      maximum: 2147483647
                      minimum: 0
                      type: integer
                    inSameQueue:
                      description: >-
                        Whether the new dead letter is in this queue. False if it belongs to another
                        group or topic.
                      type: boolean
                    message:
                      description: The broker's error message.
                      maxLength: 1024
                      type: string
                    offset:
                      description: Offset of the dead letter that was replayed.
                      format: int64
                      maximum: 9007199254740991
                      minimum: 0
                      type: integer
                    partition:
                      description: Partition of the dead letter that was replayed.
                      format: int32
                      maximum: 2147483647
                      minimum: 0
                      type: integer
                    queue:
                      description: The other queue of this namespace in which the message is open now.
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
                    takenBack:
                      description: >-
                        No queue shows the new dead letter, so the message is open here under the one
                        that was replayed.
                      type: boolean
                    topic:
                      description: Topic of the new dead letter. Omitted if it is in this queue.
                      maxLength: 249
                      type: string
                  required:
                  - cause
                  - deadLetterOffset
                  - deadLetterPartition
                  - message
                  - offset
                  - partition
                  type: object
                  x-kubernetes-map-type: atomic
                maxItems: 50
                minItems: 1
                type: array
                x-kubernetes-list-type: atomic
              sent:
                description: >-
                  Offsets of the dead letters sent so far. The list is complete unless
                  sentTruncated is true.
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
                  x-kubernetes-map-type: atomic
                maxItems: 1000
                minItems: 1
                type: array
                x-kubernetes-list-map-keys:
                - partition
                x-kubernetes-list-type: map
              sentTruncated:
                description: >-
                  Whether the sent list is truncated. The ledger always has the full list.
                  Omitted while this is unknown.
                type: boolean
              settlement:
                description: >-
                  Where the replay looked for failures, and what that proves. Omitted without a
                  settling group.
                properties:
                  ambiguousTopic:
                    description: >-
                      A topic with a new record that may or may not be the failure of a sent message.
                      That message is unconfirmed.
                    maxLength: 249
                    type: string
                  blindSpot:
                    description: Why a failure could have gone unnoticed.
                    maxLength: 1024
                    type: string
                  byOwnGroup:
                    description: >-
                      The queue's own group settles the messages, so sending closes them whatever the
                      target.
                    type: boolean
                  lag:
                    description: Set if the group was still working through earlier records during the last step.
                    properties:
                      records:
                        description: Records that the group has to process first.
                        format: int64
                        maximum: 9007199254740991
                        minimum: 0
                        type: integer
                      stepTimeoutSeconds:
                        description: A step timeout that covers this lag at the group's speed.
                        format: int32
                        maximum: 86400
                        minimum: 1
                        type: integer
                    required:
                    - records
                    - stepTimeoutSeconds
                    type: object
                  readCommitted:
                    description: The share group reads with read_committed.
                    type: boolean
                  strength:
                    description: "Confirmed: every failure would have been seen. NoFailureSeen: one could have gone unnoticed. For a share group, it is omitted unless it is NoFailureSeen."
                    enum:
                    - Confirmed
                    - NoFailureSeen
                    type: string
                  topics:
                    description: The first 10 topics that were watched for failures.
                    items:
                      maxLength: 249
                      type: string
                    maxItems: 10
                    minItems: 1
                    type: array
                    x-kubernetes-list-type: atomic
                type: object
                x-kubernetes-map-type: atomic
              startTime:
                description: When the replay started.
                format: date-time
                type: string
              step:
                description: The current step.
                properties:
                  deadline:
                    description: When the step times out. Set once all its messages are sent.
                    format: date-time
                    type: string
                  number:
                    description: Number of the step, starting at 1.
                    format: int32
                    maximum: 2147483647
                    minimum: 1
                    type: integer
                  returned:
                    description: Messages of the step that were dead-lettered again.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  sent:
                    description: Messages of the step that were written to the target.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  settled:
                    description: Messages of the step that the group has finished processing.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  size:
                    description: Messages in the step.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  startedAt:
                    description: When the step started.
                    format: date-time
                    type: string
                  verdict:
                    description: How the step ended. Omitted while it is running.
                    enum:
                    - Settled
                    - PartlySettled
                    - Returned
                    - NoneSettled
                    - Cancelled
                    - Interrupted
                    - Expired
                    - Unchecked
                    - Stopped
                    type: string
                required:
                - number
                - returned
                - sent
                - settled
                - size
                type: object
                x-kubernetes-map-type: atomic
              steps:
                description: The last 20 steps, oldest first.
                items:
                  properties:
                    deadline:
                      description: When the step times out. Set once all its messages are sent.
                      format: date-time
                      type: string
                    number:
                      description: Number of the step, starting at 1.
                      format: int32
                      maximum: 2147483647
                      minimum: 1
                      type: integer
                    returned:
                      description: Messages of the step that were dead-lettered again.
                      format: int64
                      maximum: 9007199254740991
                      minimum: 0
                      type: integer
                    sent:
                      description: Messages of the step that were written to the target.
                      format: int64
                      maximum: 9007199254740991
                      minimum: 0
                      type: integer
                    settled:
                      description: Messages of the step that the group has finished processing.
                      format: int64
                      maximum: 9007199254740991
                      minimum: 0
                      type: integer
                    size:
                      description: Messages in the step.
                      format: int64
                      maximum: 9007199254740991
                      minimum: 0
                      type: integer
                    startedAt:
                      description: When the step started.
                      format: date-time
                      type: string
                    verdict:
                      description: How the step ended. Omitted while it is running.
                      enum:
                      - Settled
                      - PartlySettled
                      - Returned
                      - NoneSettled
                      - Cancelled
                      - Interrupted
                      - Expired
                      - Unchecked
                      - Stopped
                      type: string
                  required:
                  - number
                  - returned
                  - sent
                  - settled
                  - size
                  type: object
                  x-kubernetes-map-type: atomic
                maxItems: 20
                minItems: 1
                type: array
                x-kubernetes-list-type: atomic
              uncertain:
                description: >-
                  Offsets of dead letters whose send was interrupted. They may or may not have
                  been delivered, so they are unconfirmed.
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
                  x-kubernetes-map-type: atomic
                maxItems: 1000
                minItems: 1
                type: array
                x-kubernetes-list-map-keys:
                - partition
                x-kubernetes-list-type: map
              unsettled:
                description: >-
                  Dead-letter offsets of the messages in progress.unsettled. Set once the replay
                  has finished. A long list is truncated.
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
                  x-kubernetes-map-type: atomic
                maxItems: 1000
                minItems: 1
                type: array
                x-kubernetes-list-map-keys:
                - partition
                x-kubernetes-list-type: map
              watch:
                description: >-
                  Tracking of messages that could still settle or return when the replay
                  finished. Omitted if there is nothing to report.
                properties:
                  active:
                    description: >-
                      True while messages can still settle or return and the status is kept up to
                      date. False once the status is final.
                    type: boolean
                  doubt:
                    description: >-
                      Why the group's offsets do not show whether the unsettled messages were
                      processed.
                    maxLength: 1024
                    type: string
                  groupWasEmpty:
                    description: >-
                      The group's start offset moved past messages while the group may have had no
                      members, so they may have been skipped.
                    type: boolean
                  idleGroupEpoch:
                    description: >-
                      The group's epoch, while it has no members and has passed none of the unsettled
                      messages. After a restart, an unchanged epoch shows the operator that no
                      consumer can have received them in the meantime.
                    format: int32
                    maximum: 2147483647
                    minimum: 0
                    type: integer
                  stoppedBecause:
                    description: The message that the replay reported when it stopped.
                    maxLength: 2048
                    type: string
                required:
                - active
                - stoppedBecause
                type: object
                x-kubernetes-map-type: atomic
            type: object
        required:
        - spec
        title: DLQReplay
        type: object
        x-kubernetes-validations:
        - message: >-
            the preview comes from an operator that ignores part of this spec, so nothing
            is sent or changed; upgrade the operator, then create a new DLQReplay
          rule: "!has(self.status) || !has(self.status.preview) || (has(self.status.preview.selectionVersion) ? self.status.preview.selectionVersion : 1) >= ((self.spec.action != 'Preview' && ((has(self.spec.reopen) && self.spec.reopen) || (has(self.spec.selection) && (has(self.spec.selection.state) || has(self.spec.selection.dismissedBy))))) ? 4 : ((self.spec.action != 'Preview' && (has(self.spec.selection) && (has(self.spec.selection.skipRepublished)))) ? 3 : (((has(self.spec.dlqRef.kind) && self.spec.dlqRef.kind != 'ShareGroupDLQ') || (has(self.spec.edit) && self.spec.action == 'Replay') || (self.spec.action != 'Preview' && (has(self.spec.selection) && (has(self.spec.selection.sourceOffsets) || has(self.spec.selection.excludeSourceOffsets) || has(self.spec.selection.remainderOf) || has(self.spec.selection.returned) || has(self.spec.selection.unconfirmed) || has(self.spec.selection.skipSuperseded) || has(self.spec.selection.where) || has(self.spec.selection.contains) || has(self.spec.selection.minAttempts))))) ? 2 : 1)))"
    served: true
    storage: true
    subresources:
      status: {}
