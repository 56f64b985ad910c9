apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
  name: sharegroupdlqs.redrive.dev
spec:
  group: redrive.dev
  names:
    categories:
    - redrive
    kind: ShareGroupDLQ
    plural: sharegroupdlqs
    shortNames:
    - sgdlq
    singular: sharegroupdlq
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .spec.groupId
      name: Group
      type: string
    - jsonPath: .status.topic.name
      name: Topic
      type: string
    - jsonPath: .status.backlog.notReplayed
      name: Open
      type: integer
    - jsonPath: .status.backlog.oldestOpenTime
      name: Since
      type: date
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.backlog.messages
      name: Backlog
      priority: 1
      type: integer
    - jsonPath: .status.backlog.expiryTime
      name: Expires
      priority: 1
      type: string
    - jsonPath: .status.conditions[?(@.type=="Degraded")].reason
      name: Warning
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          The dead-letter topic of one share group, and the group settings that send dead
          letters there.
        properties:
          spec:
            description: >-
              The dead-letter topic of one share group, and the group settings that send dead
              letters there.
            properties:
              copyRecords:
                default: false
                description: "Keep a copy of key and value in each dead letter, so that a message can be read and replayed after its source topic has deleted it. A message above max.message.bytes of the dead-letter topic gets no copy. A topic that Redrive makes has room for the largest; for another topic the condition Degraded warns. Default: false."
                type: boolean
              deletionPolicy:
                default: Retain
                description: "What becomes of topic and group configs when this object is deleted. Retain: left as they are. Delete: the group configs are reset and the topic is deleted with all dead letters in it, if Redrive created or adopted it and nobody else uses it; with topic.provisioner KafkaTopic the KafkaTopic, if Redrive made it. While Kafka can't be reached the object then stays (Ready: DeletionBlocked), until the annotation redrive.dev/orphan: \"true\" leaves both as they are. Default: Retain."
                enum:
                - Retain
                - Delete
                type: string
              groupConfig:
                description: "Further configs of the share group, at most 64. Example: {share.delivery.count.limit: 3}. A config that you take out goes back to its default. The condition GroupConfigured tells what Kafka refuses."
                maxProperties: 64
                nullable: true
                properties:
                  errors.deadletterqueue.copy.record.enable:
                    description: "Not allowed here: Redrive sets it."
                    maxLength: 1024
                    type: string
                    x-kubernetes-validations:
                    - message: errors.deadletterqueue.* is set from topic and copyRecords; leave it out
                      rule: "false"
                  errors.deadletterqueue.topic.name:
                    description: "Not allowed here: Redrive sets it."
                    maxLength: 1024
                    type: string
                    x-kubernetes-validations:
                    - message: errors.deadletterqueue.* is set from topic and copyRecords; leave it out
                      rule: "false"
                type: object
                x-kubernetes-preserve-unknown-fields: true
              groupId:
                description: "The share group whose dead letters are kept: the group.id of its consumers, letter for letter. Cannot change."
                maxLength: 249
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: groupId cannot change; make a new ShareGroupDLQ
                  reason: FieldValueForbidden
                  rule: self == oldSelf
                - message: >-
                    groupId has a space at its start or end, an invisible character or a curly
                    quote; type the consumers' group.id anew
                  rule: "!self.matches(r'^ | $|[\\p{C}\\x{2018}-\\x{201F}]|[^\\P{Z} ]')"
              kafka:
                description: How to reach Kafka.
                properties:
                  bindingSecret:
                    description: >-
                      A Secret of type servicebinding.io/kafka in this namespace, as Strimzi's
                      KafkaAccess writes it. It brings its own TLS and SASL.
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
                    description: "Brokers to ask first, separated by commas, spaces or line breaks. Example: kafka-0:9092, kafka-1:9092. A prefix such as SASL_SSL:// is ignored: tls and sasl say what is spoken."
                    maxLength: 4096
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: >-
                        bootstrapServers is host:port, or several of them separated by commas, as
                        kafka-0:9092, kafka-1:9092
                      rule: >-
                        self.matches('^[,\\s\\pZ]*(([a-zA-Z0-9_-]+://)?([a-zA-Z0-9._-]+|\\[[0-9a-fA-F:.]+\\]):[0-9]+([,\\s\\pZ]+|$))+$') && !self.matches('https?://')
                    - message: a port in bootstrapServers is a number from 1 to 65535
                      rule: "!self.matches(':(0+|[0-9]{6,}|[7-9][0-9]{4}|6[6-9][0-9]{3}|65[6-9][0-9]{2}|655[4-9][0-9]|6553[6-9])([,\\\\s\\\\pZ]|$)')"
                  sasl:
                    description: "Absent: no user name, or the one of the client certificate."
                    properties:
                      mechanism:
                        description: SCRAM-SHA-512, SCRAM-SHA-256, PLAIN or OAUTHBEARER.
                        enum:
                        - SCRAM-SHA-512
                        - SCRAM-SHA-256
                        - PLAIN
                        - OAUTHBEARER
                        type: string
                      oauth:
                        description: Where tokens come from, by client credentials. With OAUTHBEARER only.
                        properties:
                          audience:
                            description: Whom the token is to be for, where the server wants to be told.
                            maxLength: 1024
                            minLength: 1
                            type: string
                          caSecret:
                            description: "Certificates to trust at an https tokenEndpoint. Absent: the system's roots."
                            properties:
                              key:
                                description: "The key to trust. Absent: every key that ends in .crt, or else in .pem or .cer."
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
                          scope:
                            description: "What the token is to be good for. Absent: what the server gives by itself."
                            maxLength: 1024
                            minLength: 1
                            type: string
                          tokenEndpoint:
                            description: "Address of the server's token endpoint: https, or http where the network is trusted."
                            maxLength: 2048
                            minLength: 1
                            type: string
                            x-kubernetes-validations:
                            - message: >-
                                tokenEndpoint is an http or https address without user name, as
                                https://sso.example/realms/kafka/protocol/openid-connect/token
                              rule: self.matches('^https?://[^/@?#\\s]+(/[^#\\s]*)?$')
                        required:
                        - tokenEndpoint
                        type: object
                      secret:
                        description: Where user name and password are; for OAUTHBEARER the client's id and secret.
                        properties:
                          name:
                            description: Name of the Secret.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                          passwordKey:
                            default: password
                            description: "The key of the password. Default: password."
                            maxLength: 253
                            minLength: 1
                            pattern: ^[-._a-zA-Z0-9]+$
                            type: string
                          usernameKey:
                            default: username
                            description: "The key of the user name. Default: username."
                            maxLength: 253
                            minLength: 1
                            pattern: ^[-._a-zA-Z0-9]+$
                            type: string
                        required:
                        - name
                        type: object
                    required:
                    - mechanism
                    - secret
                    type: object
                    x-kubernetes-validations:
                    - message: "sasl.oauth goes with mechanism OAUTHBEARER: it says where tokens come from; with another mechanism leave it out"
                      rule: (self.mechanism == 'OAUTHBEARER') == has(self.oauth)
                  strimziCluster:
                    description: >-
                      A Strimzi Kafka resource. Its listener's certificates are trusted where tls
                      names no CA.
                    properties:
                      listener:
                        description: "Name of one of its listeners. Absent: its only internal listener."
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
                        description: "Its namespace. Absent: this one. A Kafka in another one has to name this namespace in its annotation redrive.dev/allowed-namespaces. Secrets and KafkaTopics are always those of this namespace."
                        maxLength: 63
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                  tls:
                    description: "Absent: plaintext, or with strimziCluster what the listener wants. Empty ({}): TLS with the system's roots."
                    properties:
                      caSecret:
                        description: "Certificates to trust. Absent: the system's roots."
                        properties:
                          key:
                            description: "The key to trust. Absent: every key that ends in .crt, or else in .pem or .cer."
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
                        description: "The certificate to show to the brokers. Absent: none."
                        properties:
                          certKey:
                            default: user.crt
                            description: "The key of the certificate. In a Secret of type kubernetes.io/tls, tls.crt is found by itself. Default: user.crt."
                            maxLength: 253
                            minLength: 1
                            pattern: ^[-._a-zA-Z0-9]+$
                            type: string
                          keyKey:
                            default: user.key
                            description: "The key of the private key. In a Secret of type kubernetes.io/tls, tls.key is found by itself. Default: user.key."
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
                - message: with bindingSecret, tls and sasl come from that Secret; leave them out
                  reason: FieldValueForbidden
                  rule: "!has(self.bindingSecret) || (!has(self.tls) && !has(self.sasl))"
              suspend:
                default: false
                description: "Observe and report, change nothing in Kafka. Default: false."
                type: boolean
              topic:
                default:
                  adopt: false
                  create: FollowBroker
                  provisioner: Admin
                description: The dead-letter topic.
                properties:
                  adopt:
                    default: false
                    description: "Whether an existing topic may be changed to serve as the dead-letter topic. Once it is changed, deletionPolicy Delete deletes it too. Default: false."
                    type: boolean
                  config:
                    description: "Further configs of the topic, at most 64. Example: {retention.ms: 1209600000}. A config that you take out goes back to its default. A cleanup.policy with compact is refused: such a topic takes no dead letters."
                    maxProperties: 64
                    nullable: true
                    properties:
                      errors.deadletterqueue.group.enable:
                        description: "Not allowed here: Redrive sets it."
                        maxLength: 1024
                        type: string
                        x-kubernetes-validations:
                        - message: errors.deadletterqueue.group.enable is set by Redrive; leave it out
                          rule: "false"
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  create:
                    default: FollowBroker
                    description: "Whether to create the topic. FollowBroker: only while the brokers' own errors.deadletterqueue.auto.create.topics.enable is true. Always: whatever the brokers say. Never: wait for somebody else to make it. Default: FollowBroker."
                    enum:
                    - FollowBroker
                    - Always
                    - Never
                    type: string
                  name:
                    description: "Name of the topic; it has to begin with the brokers' prefix for dead-letter topics. Absent: that prefix followed by groupId, as in dlq.orders. Cannot change; where it was absent it can be set to the name in use."
                    maxLength: 249
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: "not a legal Kafka topic name: use letters, digits, '.', '_' and '-'"
                      rule: self.matches('^[a-zA-Z0-9._-]*$') && !(self in ['.', '..'])
                    - message: names that start with __ belong to Kafka itself
                      rule: "!self.startsWith('__')"
                  partitions:
                    description: "Number of partitions, which may only grow. Absent: the brokers' default."
                    format: int32
                    maximum: 100000
                    minimum: 1
                    type: integer
                  provisioner:
                    default: Admin
                    description: "What makes and changes the topic. Admin: Redrive, by Kafka's own API. KafkaTopic: Strimzi's Topic Operator, from a KafkaTopic in this namespace that Redrive writes; it needs kafka.strimziCluster. Default: Admin."
                    enum:
                    - Admin
                    - KafkaTopic
                    type: string
                  replicationFactor:
                    description: "Number of replicas; checked, never changed. Absent: the brokers' default."
                    format: int32
                    maximum: 32767
                    minimum: 1
                    type: integer
                type: object
                x-kubernetes-validations:
                - fieldPath: .name
                  message: topic.name cannot change; make a new ShareGroupDLQ
                  reason: FieldValueForbidden
                  rule: "!has(oldSelf.name) || (has(self.name) && self.name == oldSelf.name)"
            required:
            - groupId
            - kafka
            type: object
            x-kubernetes-validations:
            - fieldPath: .topic.provisioner
              message: >-
                topic.provisioner KafkaTopic needs kafka.strimziCluster, to know whose topic
                operator makes the topic; name the cluster there, or use Admin
              rule: self.topic.provisioner != 'KafkaTopic' || has(self.kafka.strimziCluster)
          status:
            default:
              observedGeneration: -1
            description: The state of topic, group and cluster when Redrive last looked.
            properties:
              backlog:
                description: The dead letters in the topic.
                properties:
                  expiryTime:
                    description: "From when Kafka may delete the oldest open one, by retention.ms of the topic. With retention.bytes it may go sooner. Absent: none is open, or the topic keeps them for ever."
                    format: date-time
                    type: string
                  lastHour:
                    description: Dead letters that came in the last hour, open or not.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  messages:
                    description: "Dead letters in the topic, whether replayed or not, duplicates and those of other groups included. Replaying takes none away: retention does."
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  newestTime:
                    description: When the newest was dead-lettered.
                    format: date-time
                    type: string
                  notReplayed:
                    description: "The open ones: neither sent back to their source nor dismissed. Uncertain ones count, and so does a duplicate that no replay has passed over yet. Absent while the ledger can't be read."
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  oldestOpenTime:
                    description: "When the oldest open one was dead-lettered. Absent: none is open, or it is not known."
                    format: date-time
                    type: string
                  oldestTime:
                    description: When the oldest was dead-lettered, open or not.
                    format: date-time
                    type: string
                  trend:
                    description: "The open ones over the last day: an entry for each hour in which their number was seen to change, the oldest first."
                    items:
                      properties:
                        hour:
                          description: When the hour began.
                          format: date-time
                          type: string
                        open:
                          description: As last seen in that hour.
                          format: int64
                          maximum: 9007199254740991
                          minimum: 0
                          type: integer
                        peak:
                          description: The most that were seen in that hour.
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
                required:
                - messages
                type: object
                x-kubernetes-map-type: atomic
              broker:
                description: The Kafka cluster.
                properties:
                  autoCreateTopics:
                    description: The brokers' errors.deadletterqueue.auto.create.topics.enable.
                    type: boolean
                  clusterId:
                    description: Id of the Kafka cluster.
                    maxLength: 249
                    type: string
                  groupsWithoutDLQ:
                    description: "Other share groups of the cluster that have no dead-letter topic: the messages that fail there are dropped. The first 20 by name, of those that the operator may describe."
                    items:
                      maxLength: 249
                      minLength: 1
                      type: string
                    maxItems: 20
                    minItems: 1
                    type: array
                    x-kubernetes-list-type: atomic
                  ledgerTopicId:
                    description: >-
                      Topic id of the ledger when it was first seen, as kafka-topics.sh prints it,
                      until another one is accepted with the annotation redrive.dev/accept-ledger.
                    maxLength: 64
                    type: string
                  shareVersion:
                    description: Finalized level of the feature share.version; dead-letter topics need 2.
                    format: int32
                    maximum: 32767
                    minimum: 0
                    type: integer
                  topicNamePrefix:
                    description: >-
                      What names of dead-letter topics begin with
                      (errors.deadletterqueue.topic.name.prefix, or the operator's own where that is empty).
                    maxLength: 249
                    type: string
                type: object
                x-kubernetes-map-type: atomic
              conditions:
                description: >-
                  Supported, TopicReady, GroupConfigured, Ready, Suspended, Degraded,
                  Reconciling, Stalled.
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
              groupConfigs:
                description: >-
                  Names of the configs that the group has from spec.groupConfig. Those that leave
                  the spec go back to their defaults.
                items:
                  maxLength: 128
                  minLength: 1
                  type: string
                maxItems: 256
                minItems: 1
                type: array
                x-kubernetes-list-type: set
              observedGeneration:
                description: >-
                  metadata.generation of the spec this status speaks about; -1 before the first
                  look.
                format: int64
                maximum: 9007199254740991
                minimum: -1
                type: integer
              retainedBy:
                description: "An older ShareGroupDLQ with deletionPolicy Retain that has or had the same group and topic. Its Retain outlives it: deleting this object removes nothing in Kafka."
                maxLength: 317
                type: string
              sources:
                description: "The topics the group reads, or was seen to read before. A dead letter names its source by name only, and a topic made anew counts its offsets from 0 again: by this a replay knows which topic was meant."
                items:
                  properties:
                    id:
                      description: Kafka's id of the topic, as kafka-topics.sh prints it.
                      maxLength: 64
                      minLength: 1
                      type: string
                    otherUntil:
                      description: When a topic of another id was last seen under the name.
                      format: date-time
                      type: string
                    since:
                      description: When it was first seen with that id.
                      format: date-time
                      type: string
                    topic:
                      description: Its name.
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
                  configs:
                    description: "Configs of the topic that were set for spec.topic.config: what leaves it goes back to its default."
                    items:
                      maxLength: 128
                      minLength: 1
                      type: string
                    maxItems: 128
                    minItems: 1
                    type: array
                    x-kubernetes-list-type: set
                  id:
                    description: "Kafka's id of the topic, as kafka-topics.sh prints it: a topic made anew under the same name has another one."
                    maxLength: 64
                    type: string
                  name:
                    description: Name in use.
                    maxLength: 249
                    minLength: 1
                    type: string
                  origin:
                    description: "Created: Redrive made the topic. Adopted: others made it, and Redrive changed it. Existing: Redrive left it as it is."
                    enum:
                    - Created
                    - Adopted
                    - Existing
                    type: string
                  partitions:
                    description: Number of partitions.
                    format: int32
                    maximum: 2147483647
                    minimum: 0
                    type: integer
                  replicationFactor:
                    description: Number of replicas.
                    format: int32
                    maximum: 2147483647
                    minimum: 0
                    type: integer
                required:
                - name
                type: object
                x-kubernetes-map-type: atomic
            type: object
        required:
        - spec
        title: ShareGroupDLQ
        type: object
        x-kubernetes-validations:
        - fieldPath: .spec.topic.name
          message: topic.name can only be set to the name already in use (status.topic.name)
          rule: >-
            has(oldSelf.spec.topic.name) || !has(self.spec.topic.name) ||
            !has(oldSelf.status) || !has(oldSelf.status.topic) || self.spec.topic.name ==
            oldSelf.status.topic.name
    served: true
    storage: true
    subresources:
      status: {}
