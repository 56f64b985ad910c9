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
        description: >-
          One preview of a replay of dead letters, and at most one replay of what it
          showed.
        properties:
          spec:
            description: |-
              One preview, and at most one replay of what it showed.

              What is not marked "can change" below is fixed at creation: the preview speaks about exactly this object.
            properties:
              PreviewToken:
                description: "Refused: write previewToken."
                maxLength: 80
                type: string
                x-kubernetes-validations:
                - message: write previewToken; nothing is sent
                  rule: "false"
              Previewtoken:
                description: "Refused: write previewToken."
                maxLength: 80
                type: string
                x-kubernetes-validations:
                - message: write previewToken; nothing is sent
                  rule: "false"
              action:
                default: Preview
                description: "Preview: look, change nothing. Replay: send. Dismiss: mark as handled, send nothing. Can change from Preview to one of the others, never back. Default: Preview."
                enum:
                - Preview
                - Replay
                - Dismiss
                type: string
              allowOtherReaders:
                description: >-
                  Groups that did not fail and may receive the messages too; any other reader of
                  a target blocks. cache-* stands for all that begin with cache-; a real star at
                  the end is written \*. Can change until action is Replay or Dismiss.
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
                  initialStepSize: 10
                  maxStepSize: 1000
                  stepTimeoutSeconds: 60
                description: Sizes and time-out of the steps.
                properties:
                  consumerWaitSeconds:
                    description: "Seconds a step waits for a consumer while the group has none, on top of stepTimeoutSeconds. Absent: five times stepTimeoutSeconds."
                    format: int32
                    maximum: 86400
                    minimum: 0
                    type: integer
                  initialStepSize:
                    default: 10
                    description: "Messages in the first step; no more than maxStepSize. Default: 10."
                    format: int32
                    maximum: 1000000
                    minimum: 1
                    type: integer
                  maxStepSize:
                    default: 1000
                    description: "Messages in a step at most; steps double up to it. Default: 1000."
                    format: int32
                    maximum: 1000000
                    minimum: 1
                    type: integer
                  stepTimeoutSeconds:
                    default: 60
                    description: "Seconds a step has to settle, counted from the last acknowledged send. Default: 60."
                    format: int32
                    maximum: 86400
                    minimum: 1
                    type: integer
                type: object
                x-kubernetes-validations:
                - message: canary cannot change; make a new DLQReplay
                  reason: FieldValueForbidden
                  rule: self == oldSelf
              cancel:
                default: false
                description: "Stop for good. Can be set at any time; true is final. Default: false."
                type: boolean
                x-kubernetes-validations:
                - message: cancel is final; make a new DLQReplay for the rest
                  reason: FieldValueForbidden
                  rule: self || !oldSelf
              dlqRef:
                description: The ShareGroupDLQ in this namespace whose dead letters are replayed.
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
                x-kubernetes-validations:
                - message: dlqRef cannot change; make a new DLQReplay
                  reason: FieldValueForbidden
                  rule: self == oldSelf
              messagesPerSecond:
                default: 100
                description: "Messages sent per second at most; 1000000 is no limit. Can change at any time. Default: 100."
                format: int32
                maximum: 1000000
                minimum: 1
                type: integer
              onInterruption:
                default: Stop
                description: "What to do when the operator process that runs the replay dies. Stop: report Interrupted. Resume: the next one carries on. Default: Stop."
                enum:
                - Stop
                - Resume
                type: string
                x-kubernetes-validations:
                - message: onInterruption cannot change; make a new DLQReplay
                  reason: FieldValueForbidden
                  rule: self == oldSelf
              onUnsendable:
                default: Fail
                description: "What to do if a message cannot be sent. Fail: do not start, or stop there. Skip: leave it in the queue and send the others. Can change until action is Replay or Dismiss. Default: Fail."
                enum:
                - Fail
                - Skip
                type: string
              preview-token:
                description: "Refused: write previewToken."
                maxLength: 80
                type: string
                x-kubernetes-validations:
                - message: write previewToken; nothing is sent
                  rule: "false"
              previewToken:
                description: "Run or dismiss exactly what the preview with this token showed (status.preview.token of a DLQReplay in this namespace). Set together with action: Replay or Dismiss, fixed from then on."
                maxLength: 80
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: "not a preview token: quote status.preview.token of a DLQReplay, pv1- followed by 16 to 64 hexadecimal digits"
                  rule: self.matches('^pv1-[0-9a-f]{16,64}$')
              preview_token:
                description: "Refused: write previewToken."
                maxLength: 80
                type: string
                x-kubernetes-validations:
                - message: write previewToken; nothing is sent
                  rule: "false"
              previewtoken:
                description: "Refused: write previewToken."
                maxLength: 80
                type: string
                x-kubernetes-validations:
                - message: write previewToken; nothing is sent
                  rule: "false"
              reason:
                description: >-
                  Why, in your words; kept in the ledger. Can change until action is Replay or
                  Dismiss, and together with it.
                maxLength: 1024
                minLength: 1
                type: string
              selection:
                description: "Which messages; every part must match. Absent: every message of the group not replayed to this target or dismissed yet."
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
              strategy:
                default: Canary
                description: "Canary: a few first, then twice as many, stop when one comes back. AllAtOnce: one step. Default: Canary."
                enum:
                - Canary
                - AllAtOnce
                type: string
                x-kubernetes-validations:
                - message: strategy cannot change; make a new DLQReplay
                  reason: FieldValueForbidden
                  rule: self == oldSelf
              suspend:
                default: false
                description: "Pause: nothing more is sent; what was sent is still watched. Can change at any time. Default: false."
                type: boolean
              target:
                description: "Where to. Absent: each message goes to the topic it came from."
                properties:
                  errorHeaders:
                    description: "Drop or Keep the headers __dlq.errors.*. Absent: Drop to the source, Keep to another topic."
                    enum:
                    - Drop
                    - Keep
                    type: string
                  groupId:
                    description: "The group whose progress settles a message. Absent or empty: the group of the ShareGroupDLQ for the source, the only live share group of the topic otherwise, or the only live consumer group where there is no share group."
                    maxLength: 249
                    type: string
                  keyHash:
                    description: "How a key leads to a partition. Murmur2: as Java and KafkaJS. Crc32: as librdkafka (C, .NET, Python, node-rdkafka). Fnv1a: as Sarama (Go). Absent: Murmur2."
                    enum:
                    - Murmur2
                    - Crc32
                    - Fnv1a
                    type: string
                  partitioning:
                    default: Source
                    description: "Source: the partition number the message had, by key where the target has no such partition. Key: always by the key. Default: Source."
                    enum:
                    - Source
                    - Key
                    type: string
                  timestamp:
                    description: "The time of a replayed record: Now, or that of the Original. Retention counts from it, so an old record may be deleted before it is read. Absent: Now."
                    enum:
                    - Now
                    - Original
                    type: string
                  topic:
                    description: "The topic. Absent: each message goes to the topic it came from."
                    maxLength: 249
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: "not a legal Kafka topic name: use letters, digits, '.', '_' and '-'"
                      rule: self.matches('^[a-zA-Z0-9._-]*$') && !(self in ['.', '..'])
                    - message: names that start with __ belong to Kafka itself
                      rule: "!self.startsWith('__')"
                type: object
              token:
                description: "Refused: write previewToken."
                maxLength: 80
                type: string
                x-kubernetes-validations:
                - message: write previewToken; nothing is sent
                  rule: "false"
              trustSources:
                description: >-
                  Source topics that you know were not deleted and made anew, though their
                  records' times suggest it (SourceRecreated). Can change until action is Replay or
                  Dismiss.
                items:
                  maxLength: 249
                  minLength: 1
                  type: string
                  x-kubernetes-validations:
                  - message: "not a legal Kafka topic name: use letters, digits, '.', '_' and '-'"
                    rule: self.matches('^[a-zA-Z0-9._-]*$') && !(self in ['.', '..'])
                  - message: names that start with __ belong to Kafka itself
                    rule: "!self.startsWith('__')"
                maxItems: 256
                minItems: 1
                type: array
                x-kubernetes-list-type: set
              ttlSecondsAfterFinished:
                description: "Seconds after which a finished DLQReplay is deleted; an unused preview counts from its takenAt. Absent: kept. Can change at any time."
                format: int32
                maximum: 2147483647
                minimum: 0
                type: integer
            required:
            - dlqRef
            type: object
            x-kubernetes-validations:
            - fieldPath: .reason
              message: "reason cannot change once action is Replay or Dismiss: the ledger has it"
              reason: FieldValueForbidden
              rule: >-
                oldSelf.action == 'Preview' || (has(self.reason) == has(oldSelf.reason) &&
                (!has(self.reason) || self.reason == oldSelf.reason))
            - fieldPath: .selection
              message: selection cannot change, the preview is about it; make a new DLQReplay
              reason: FieldValueForbidden
              rule: >-
                has(self.selection) == has(oldSelf.selection) && (!has(self.selection) ||
                self.selection == oldSelf.selection)
            - fieldPath: .target
              message: target cannot change, the preview is about it; make a new DLQReplay
              reason: FieldValueForbidden
              rule: >-
                has(self.target) == has(oldSelf.target) && (!has(self.target) || self.target ==
                oldSelf.target)
            - fieldPath: .action
              message: "action cannot change once it is Replay or Dismiss; set cancel: true to stop a replay"
              reason: FieldValueForbidden
              rule: oldSelf.action == 'Preview' || self.action == oldSelf.action
            - fieldPath: .action
              message: "cancelled: action cannot change any more; make a new DLQReplay for the rest"
              reason: FieldValueForbidden
              rule: "!oldSelf.cancel || self.action == oldSelf.action"
            - fieldPath: .previewToken
              message: "previewToken goes with action: Replay or action: Dismiss"
              reason: FieldValueForbidden
              rule: self.action != 'Preview' || !has(self.previewToken)
            - fieldPath: .previewToken
              message: >-
                previewToken cannot change once action is Replay or Dismiss; make a new
                DLQReplay
              reason: FieldValueForbidden
              rule: >-
                oldSelf.action == 'Preview' || (has(self.previewToken) ==
                has(oldSelf.previewToken) && (!has(self.previewToken) || self.previewToken == oldSelf.previewToken))
            - fieldPath: .allowOtherReaders
              message: >-
                allowOtherReaders cannot change once action is Replay or Dismiss; make a new
                DLQReplay
              reason: FieldValueForbidden
              rule: >-
                oldSelf.action == 'Preview' || (has(self.allowOtherReaders) ==
                has(oldSelf.allowOtherReaders) && (!has(self.allowOtherReaders) || self.allowOtherReaders ==
                oldSelf.allowOtherReaders))
            - fieldPath: .onUnsendable
              message: >-
                onUnsendable cannot change once action is Replay or Dismiss; make a new
                DLQReplay
              reason: FieldValueForbidden
              rule: oldSelf.action == 'Preview' || self.onUnsendable == oldSelf.onUnsendable
            - fieldPath: .trustSources
              message: >-
                trustSources cannot change once action is Replay or Dismiss; make a new
                DLQReplay
              reason: FieldValueForbidden
              rule: >-
                oldSelf.action == 'Preview' || (has(self.trustSources) ==
                has(oldSelf.trustSources) && (!has(self.trustSources) || self.trustSources == oldSelf.trustSources))
          status:
            default:
              observedGeneration: -1
            description: What is so, as Redrive last saw it.
            properties:
              completionTime:
                description: When it ended, well or not.
                format: date-time
                type: string
              conditions:
                description: >-
                  Previewed; Succeeded, the summary; Complete, Failed, Finished, Reconciling,
                  Stalled, Suspended, Interrupted, which follow from it.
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
                maxItems: 16
                minItems: 1
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              expired:
                description: "From the end on: dead-letter offsets of the messages in progress.expired. A very long list is cut."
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
                  x-kubernetes-map-type: atomic
                maxItems: 1000
                minItems: 1
                type: array
                x-kubernetes-list-map-keys:
                - partition
                x-kubernetes-list-type: map
              inDoubt:
                description: >-
                  Dead-letter offsets whose sending the broker has not confirmed or denied yet.
                  Never selected again before it has.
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
                  x-kubernetes-map-type: atomic
                maxItems: 1000
                minItems: 1
                type: array
                x-kubernetes-list-map-keys:
                - partition
                x-kubernetes-list-type: map
              observedGeneration:
                description: >-
                  metadata.generation of the spec this status speaks about; -1 before the first
                  look.
                format: int64
                maximum: 9007199254740991
                minimum: -1
                type: integer
              owner:
                description: The operator process that runs it.
                properties:
                  identity:
                    description: Its identity, as in the lease.
                    maxLength: 253
                    minLength: 1
                    type: string
                  since:
                    description: Since when it runs this replay.
                    format: date-time
                    type: string
                required:
                - identity
                - since
                type: object
                x-kubernetes-map-type: atomic
              preview:
                description: What a replay would do.
                properties:
                  alreadyReplayed:
                    description: Selected messages that were replayed before.
                    properties:
                      lastReplay:
                        description: "By which DLQReplay: namespace/name."
                        maxLength: 512
                        type: string
                      lastTime:
                        description: >-
                          When a message that matches, selected or left out, was last replayed or
                          dismissed.
                        format: date-time
                        type: string
                      messages:
                        description: How many.
                        format: int64
                        maximum: 9007199254740991
                        minimum: 0
                        type: integer
                    required:
                    - messages
                    type: object
                  bounds:
                    description: The part of the dead-letter topic that was looked at.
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
                    description: How many of which kind, most frequent first, 20 rows at most.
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
                          description: How many.
                          format: int64
                          maximum: 9007199254740991
                          minimum: 0
                          type: integer
                        hour:
                          description: In which hour (UTC) they were dead-lettered.
                          format: date-time
                          type: string
                        sourceTopic:
                          description: Topic they came from.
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
                  destination:
                    description: The topic that the messages go to; of several, the first and how many more.
                    maxLength: 300
                    type: string
                  entries:
                    description: "Their dead letters: a broker may write more than one for a message."
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  evaluationTime:
                    description: The same as takenAt.
                    format: date-time
                    type: string
                  ledgerAsOf:
                    description: How far the ledger was read; absent where there is none yet.
                    format: date-time
                    type: string
                  messages:
                    description: Distinct messages selected.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  payload:
                    description: Where the records to send would come from.
                    properties:
                      copyOnly:
                        description: "Only the copy in the dead letter is left: without headers."
                        format: int64
                        maximum: 9007199254740991
                        minimum: 0
                        type: integer
                      original:
                        description: The source topic still has them, with headers.
                        format: int64
                        maximum: 9007199254740991
                        minimum: 0
                        type: integer
                      unavailable:
                        description: Neither is left.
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
                    description: What would go wrong, blocking problems first.
                    items:
                      properties:
                        blocking:
                          description: Whether it keeps a replay from starting.
                          type: boolean
                        message:
                          description: What is wrong, and the way out.
                          maxLength: 4096
                          type: string
                        messages:
                          description: Messages it is about.
                          format: int64
                          maximum: 9007199254740991
                          minimum: 0
                          type: integer
                        type:
                          description: What kind of problem.
                          enum:
                          - TargetMissing
                          - NotAuthorized
                          - PayloadUnavailable
                          - TooLarge
                          - KeyRequired
                          - OtherReaders
                          - DeadLettersWouldBeLost
                          - GroupNotInitialised
                          - NotFenceable
                          - SourceRecreated
                          - UnknownSource
                          - NoSettlingGroup
                          - TargetIsDeadLetterTopic
                          - NoLiveConsumers
                          - AlreadyReplayed
                          - HeadersLost
                          - PayloadExpiresSoon
                          - DuplicateEntries
                          - StepTimeoutShort
                          - PartitionsDiffer
                          - TimestampsImplausible
                          - NewerRecordSameKey
                          - AbortedOriginal
                          - Superseded
                          - KeyHashDiffers
                          - OriginalTimestamps
                          - ClusterNotReady
                          - ConsumerMayStall
                          - ExclusionUnused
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
                      The other DLQReplay that spec.previewToken is from. Its selection and target
                      are used.
                    maxLength: 253
                    type: string
                  sample:
                    description: Some of the messages, 20 at most.
                    items:
                      properties:
                        attempt:
                          description: The attempt this replay would be, counted from 1.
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
                          description: Deliveries it had.
                          format: int32
                          maximum: 2147483647
                          minimum: 0
                          type: integer
                        message:
                          description: The same in the broker's words.
                          maxLength: 1024
                          type: string
                        offset:
                          description: Offset of its dead letter.
                          format: int64
                          maximum: 9007199254740991
                          minimum: 0
                          type: integer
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
                          description: "Where the message was when it failed: topic-partition@offset."
                          maxLength: 300
                          type: string
                        target:
                          description: Topic it would go to.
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
                  selection:
                    description: "Selection and target in words, such as: every dead letter of the group, back to orders."
                    maxLength: 1024
                    type: string
                  summary:
                    description: The preview in one line; leads with what would go wrong.
                    maxLength: 4096
                    type: string
                  takenAt:
                    description: When the preview was taken.
                    format: date-time
                    type: string
                  targets:
                    description: Where the messages would go.
                    items:
                      properties:
                        authorized:
                          description: Whether the credentials of the ShareGroupDLQ may write to it.
                          type: boolean
                        exists:
                          description: Whether it is there.
                          type: boolean
                        groups:
                          description: Every group that reads it, or did and kept its offsets.
                          items:
                            properties:
                              groupId:
                                description: Id of the group.
                                maxLength: 1024
                                type: string
                              members:
                                description: Members it has now, as far as they can be seen.
                                format: int32
                                maximum: 2147483647
                                minimum: 0
                                type: integer
                              type:
                                description: Kind of group.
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
                          description: Members of the settling group that read it now.
                          format: int32
                          maximum: 2147483647
                          minimum: 0
                          type: integer
                        messages:
                          description: Messages that would go there.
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
                    description: Stands for exactly this set of messages.
                    maxLength: 80
                    minLength: 1
                    type: string
                required:
                - entries
                - evaluationTime
                - messages
                - summary
                - takenAt
                - token
                type: object
                x-kubernetes-map-type: atomic
              progress:
                description: Messages by what became of them.
                properties:
                  dismissed:
                    description: "Marked as handled, by action: Dismiss."
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  expired:
                    description: Sent, and deleted by retention before the group had done with them.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  inDoubt:
                    description: Sent, and not confirmed or denied by the broker yet.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  remaining:
                    description: "Not dealt with: neither sent nor left out."
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  returned:
                    description: Sent, and dead-lettered again.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  selected:
                    description: In the frozen selection.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  sent:
                    description: Sent and confirmed.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  settled:
                    description: Sent, and the group has done with them.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  skipped:
                    description: "Left out: what compaction removed, older dead letters of a selected message, and with onUnsendable: Skip what cannot be sent."
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  uncertain:
                    description: In an aborted slice, maybe seen by readers with read_uncommitted.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  unsettled:
                    description: Sent, and not seen to settle, come back or expire. Told from the end on.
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
              returned:
                description: Messages that were sent and dead-lettered again, the first 50.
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
                      description: Deliveries it had this time.
                      format: int32
                      maximum: 2147483647
                      minimum: 0
                      type: integer
                    inSameQueue:
                      description: "Whether the new dead letter is in this ShareGroupDLQ. False: it is another group's, or in another topic."
                      type: boolean
                    message:
                      description: The same in the broker's words.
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
                description: Dead-letter offsets sent so far, complete unless sentTruncated is true.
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
                  x-kubernetes-map-type: atomic
                maxItems: 1000
                minItems: 1
                type: array
                x-kubernetes-list-map-keys:
                - partition
                x-kubernetes-list-type: map
              sentTruncated:
                description: "The list in sent is cut; the ledger has all of it. Absent: not known yet."
                type: boolean
              startTime:
                description: When the replay began.
                format: date-time
                type: string
              step:
                description: The step in hand.
                properties:
                  deadline:
                    description: When the step times out; known once all of it is sent.
                    format: date-time
                    type: string
                  number:
                    description: Counted from 1.
                    format: int32
                    maximum: 2147483647
                    minimum: 1
                    type: integer
                  returned:
                    description: Of these, dead-lettered again.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  sent:
                    description: Of these, sent and confirmed.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  settled:
                    description: Of these, done by the group.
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
                    description: When the step began.
                    format: date-time
                    type: string
                  verdict:
                    description: How the step ended; absent while it runs.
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
                      description: When the step times out; known once all of it is sent.
                      format: date-time
                      type: string
                    number:
                      description: Counted from 1.
                      format: int32
                      maximum: 2147483647
                      minimum: 1
                      type: integer
                    returned:
                      description: Of these, dead-lettered again.
                      format: int64
                      maximum: 9007199254740991
                      minimum: 0
                      type: integer
                    sent:
                      description: Of these, sent and confirmed.
                      format: int64
                      maximum: 9007199254740991
                      minimum: 0
                      type: integer
                    settled:
                      description: Of these, done by the group.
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
                      description: When the step began.
                      format: date-time
                      type: string
                    verdict:
                      description: How the step ended; absent while it runs.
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
                description: "Dead-letter offsets of an aborted slice: readers with read_uncommitted may have seen them. Not sent again unless includeReplayed."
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
                  x-kubernetes-map-type: atomic
                maxItems: 1000
                minItems: 1
                type: array
                x-kubernetes-list-map-keys:
                - partition
                x-kubernetes-list-type: map
              unsettled:
                description: "From the end on: dead-letter offsets of the messages in progress.unsettled. A very long list is cut."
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
                  x-kubernetes-map-type: atomic
                maxItems: 1000
                minItems: 1
                type: array
                x-kubernetes-list-map-keys:
                - partition
                x-kubernetes-list-type: map
              watch:
                description: "The watch on messages that could still settle or come back when the replay ended. Absent: there is nothing to tell."
                properties:
                  active:
                    description: "Messages can still settle or come back, and the status follows them. False: it will not change any more."
                    type: boolean
                  doubt:
                    description: Why the group's offsets can't tell whether the unsettled messages were done.
                    maxLength: 1024
                    type: string
                  groupWasEmpty:
                    description: "The group's start offset passed messages while it had no member: they may have been skipped."
                    type: boolean
                  stoppedBecause:
                    description: Why the replay stopped, as it was told then.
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
    served: true
    storage: true
    subresources:
      status: {}
