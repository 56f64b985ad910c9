{{- include "redrive.defaults" . }}
{{- $name := include "redrive.name" . }}
{{- /* The API server's defaults are spelled out, because Argo CD would otherwise show a diff that no sync removes. */}}
{{- if .Values.policies.enabled }}
{{- if and .Values.policies.anyName .Values.watchNamespaces }}
{{- fail "policies.anyName identifies the operator by its permission in all namespaces, which it does not have with watchNamespaces: unset one of them" }}
{{- end }}
# Checks who may preview, edit, and replay to which topic.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}-replays
  {{- include "redrive.plainMetadata" . | nindent 2 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [redrive.dev]
      apiVersions: ["*"]
      resources: [dlqreplays]
      operations: [CREATE, UPDATE]
      scope: "*"
  variables:
  - name: resource
    expression: "object.spec.dlqRef.?kind.orValue('ShareGroupDLQ') == 'ConsumerGroupDLQ' ? 'consumergroupdlqs' : 'sharegroupdlqs'"
  - name: dlq
    expression: "authorizer.group('redrive.dev').resource(variables.resource).namespace(request.namespace).name(object.spec.dlqRef.name)"
  - name: topics
    expression: "authorizer.group('redrive.dev').resource('targettopics').namespace(request.namespace)"
  # A change to only the metadata needs no permission to preview or replay.
  - name: changed
    expression: "oldObject == null || object.spec != oldObject.spec"
  - name: action
    expression: "has(object.spec.action) ? object.spec.action : 'Preview'"
  - name: topic
    expression: "has(object.spec.target) && has(object.spec.target.topic) ? object.spec.target.topic : ''"
  # With another object's token, the target comes from that object, which admission can't see.
  - name: quotes
    expression: >-
      has(object.spec.previewToken) && !has(object.spec.target) && !has(object.spec.selection)
      && !(oldObject != null && has(oldObject.status) && has(oldObject.status.preview) && !has(oldObject.status.preview.quotes)
      && oldObject.status.preview.token == object.spec.previewToken)
  # An edit is never inherited, so every edited replay has spec.edit. Pausing or canceling one needs no permission to edit.
  - name: sendsEdit
    expression: >-
      variables.action == 'Replay' && has(object.spec.edit)
      && !(oldObject != null && oldObject.spec.action == 'Replay' && (object.spec.suspend || object.spec.cancel))
  # A reservation holds up automatic replay.
  - name: changesReservation
    expression: >-
      object.metadata.?annotations[?'redrive.dev/reserve'].orValue('')
      != (oldObject == null ? '' : oldObject.metadata.?annotations[?'redrive.dev/reserve'].orValue(''))
  validations:
  - expression: "!variables.changesReservation || variables.dlq.check('replay').allowed()"
    messageExpression: "request.userInfo.username + ' may not reserve messages: the verb replay on ' + variables.resource + '/' + object.spec.dlqRef.name + ' (redrive.dev) is not granted'"
    reason: Forbidden
  - expression: "!variables.changed || variables.dlq.check('preview').allowed()"
    messageExpression: "request.userInfo.username + ' may not preview: the verb preview on ' + variables.resource + '/' + object.spec.dlqRef.name + ' (redrive.dev) is not granted'"
    reason: Forbidden
  - expression: "!variables.changed || variables.action == 'Preview' || variables.dlq.check('replay').allowed()"
    messageExpression: "request.userInfo.username + (variables.action == 'Pause' ? ' may not pause or resume' : ' may not replay or dismiss') + ': the verb replay on ' + variables.resource + '/' + object.spec.dlqRef.name + ' (redrive.dev) is not granted'"
    reason: Forbidden
  - expression: "!variables.changed || !variables.sendsEdit || variables.dlq.check('edit').allowed()"
    messageExpression: "request.userInfo.username + ' may not send edited messages: the verb edit on ' + variables.resource + '/' + object.spec.dlqRef.name + ' (redrive.dev) is not granted'"
    reason: Forbidden
  - expression: "!variables.changed || variables.action != 'Replay' || variables.topic != '' || variables.dlq.check('publish').allowed()"
    messageExpression: "request.userInfo.username + ' may not replay to the source topics or the replay topic: the verb publish on ' + variables.resource + '/' + object.spec.dlqRef.name + ' (redrive.dev) is not granted'"
    reason: Forbidden
  - expression: "!variables.changed || variables.action != 'Replay' || variables.topic == '' || variables.topics.name(variables.topic).check('publish').allowed()"
    messageExpression: "request.userInfo.username + ' may not replay to ' + variables.topic + ': the verb publish on targettopics/' + variables.topic + ' (redrive.dev) is not granted'"
    reason: Forbidden
  - expression: "!variables.changed || variables.action != 'Replay' || !variables.quotes || variables.topics.check('publish').allowed()"
    messageExpression: "request.userInfo.username + ' may not replay by the token of another DLQReplay, whose target cannot be checked here: the verb publish on all targettopics (redrive.dev) is not granted; change the action of the previewed DLQReplay itself, or add selection: {} to restore one that has run'"
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}-replays
  {{- include "redrive.plainMetadata" . | nindent 2 }}
spec:
  policyName: {{ $name }}-replays
  validationActions: [Deny]
  {{- include "redrive.matchResources" . | nindent 2 }}
---
# Deleting a DLQReplay stops a replay, ends a pause or removes its record, so only a preview may be deleted without the verb replay.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}-replay-deletions
  {{- include "redrive.plainMetadata" . | nindent 2 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [redrive.dev]
      apiVersions: ["*"]
      resources: [dlqreplays]
      operations: [DELETE]
      scope: "*"
  variables:
  - name: resource
    expression: "oldObject.spec.dlqRef.?kind.orValue('ShareGroupDLQ') == 'ConsumerGroupDLQ' ? 'consumergroupdlqs' : 'sharegroupdlqs'"
  # Kubernetes' own controllers lack the verb, and a namespace would otherwise never finish deleting.
  - name: isCleanup
    expression: >-
      request.userInfo.username == 'system:kube-controller-manager' || request.userInfo.username.startsWith('system:serviceaccount:kube-system:')
      || (namespaceObject != null && has(namespaceObject.metadata.deletionTimestamp))
  validations:
  - expression: "oldObject.spec.?action.orValue('Preview') == 'Preview' || variables.isCleanup || authorizer.group('redrive.dev').resource(variables.resource).namespace(request.namespace).name(oldObject.spec.dlqRef.name).check('replay').allowed()"
    messageExpression: "request.userInfo.username + ' may delete only previews: the verb replay on ' + variables.resource + '/' + oldObject.spec.dlqRef.name + ' (redrive.dev) is not granted'"
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}-replay-deletions
  {{- include "redrive.plainMetadata" . | nindent 2 }}
spec:
  policyName: {{ $name }}-replay-deletions
  validationActions: [Deny]
  {{- include "redrive.matchResources" . | nindent 2 }}
---
# This only warns, because a rejection would block a sync from Git and the deletion of a namespace.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}-open-messages
  {{- include "redrive.plainMetadata" . | nindent 2 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [redrive.dev]
      apiVersions: ["*"]
      resources: [sharegroupdlqs, consumergroupdlqs]
      operations: [DELETE]
      scope: "*"
  variables:
  - name: open
    expression: "oldObject.?status.?backlog.?notReplayed.orValue(0)"
  validations:
  - expression: "variables.open == 0"
    messageExpression: "oldObject.metadata.name + ' is deleted with ' + string(variables.open) + (variables.open == 1 ? ' open message' : ' open messages') + ', which nothing will replay or alert on'"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}-open-messages
  {{- include "redrive.plainMetadata" . | nindent 2 }}
spec:
  policyName: {{ $name }}-open-messages
  validationActions: [Warn]
  {{- include "redrive.matchResources" . | nindent 2 }}
---
# Checks who may read message contents. A query is immutable, so only its creation is checked.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}-queries
  {{- include "redrive.plainMetadata" . | nindent 2 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [redrive.dev]
      apiVersions: ["*"]
      resources: [dlqqueries]
      operations: [CREATE]
      scope: "*"
  variables:
  - name: resource
    expression: "object.spec.dlqRef.?kind.orValue('ShareGroupDLQ') == 'ConsumerGroupDLQ' ? 'consumergroupdlqs' : 'sharegroupdlqs'"
  - name: topic
    expression: "object.spec.?discover.?deadLetterTopic.orValue('')"
  validations:
  - expression: "authorizer.group('redrive.dev').resource(variables.resource).namespace(request.namespace).name(object.spec.dlqRef.name).check('preview').allowed()"
    messageExpression: "request.userInfo.username + ' may not preview: the verb preview on ' + variables.resource + '/' + object.spec.dlqRef.name + ' (redrive.dev) is not granted'"
    reason: Forbidden
  - expression: "variables.topic == '' || authorizer.group('redrive.dev').resource('deadlettertopics').namespace(request.namespace).name(variables.topic).check('read').allowed()"
    messageExpression: "request.userInfo.username + ' may not detect the format of ' + variables.topic + ': the verb read on deadlettertopics/' + variables.topic + ' (redrive.dev) is not granted'"
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}-queries
  {{- include "redrive.plainMetadata" . | nindent 2 }}
spec:
  policyName: {{ $name }}-queries
  validationActions: [Deny]
  {{- include "redrive.matchResources" . | nindent 2 }}
---
# The operator sends a Secret's credentials to whatever address the object names, so the user must be allowed to read that Secret.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}-secrets
  {{- include "redrive.plainMetadata" . | nindent 2 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [redrive.dev]
      apiVersions: ["*"]
      resources: [sharegroupdlqs, consumergroupdlqs]
      operations: [CREATE, UPDATE]
      scope: "*"
  variables:
  - name: changed
    expression: "oldObject == null || object.spec.kafka != oldObject.spec.kafka"
  - name: secrets
    expression: >-
      (has(object.spec.kafka.sasl) && has(object.spec.kafka.sasl.secret) ? [object.spec.kafka.sasl.secret.name] : []) +
      (has(object.spec.kafka.tls) && has(object.spec.kafka.tls.clientSecret) ? [object.spec.kafka.tls.clientSecret.name] : []) +
      (has(object.spec.kafka.bindingSecret) ? [object.spec.kafka.bindingSecret.name] : [])
  # Any change counts, because a new URL alone would send the credentials elsewhere.
  - name: registrySecret
    expression: >-
      oldObject != null && object.spec.?payload.?schemaRegistry == oldObject.spec.?payload.?schemaRegistry
      ? '' : object.spec.?payload.?schemaRegistry.?secret.?name.orValue('')
  - name: registryCertificate
    expression: >-
      oldObject != null && object.spec.?payload.?schemaRegistry == oldObject.spec.?payload.?schemaRegistry
      ? '' : object.spec.?payload.?schemaRegistry.?clientSecret.?name.orValue('')
  - name: account
    expression: "object.spec.kafka.?sasl.?serviceAccount.?name.orValue('')"
  - name: newSchemas
    expression: "object.spec.?payload.?schemas.orValue([]).exists(schema, oldObject == null || !(schema in oldObject.spec.?payload.?schemas.orValue([])))"
  validations:
  - expression: "!variables.changed || variables.secrets.all(name, authorizer.group('').resource('secrets').namespace(request.namespace).name(name).check('get').allowed())"
    messageExpression: "request.userInfo.username + ' may not refer to secrets/' + variables.secrets.join(' and secrets/') + ' without the verb get on each'"
    reason: Forbidden
  # The cost limit of an expression allows two authorization checks, so the registry's Secret needs its own.
  - expression: "variables.registrySecret == '' || authorizer.group('').resource('secrets').namespace(request.namespace).name(variables.registrySecret).check('get').allowed()"
    messageExpression: "request.userInfo.username + ' may not set or change spec.payload.schemaRegistry without the verb get on secrets/' + variables.registrySecret"
    reason: Forbidden
  - expression: "variables.registryCertificate == '' || authorizer.group('').resource('secrets').namespace(request.namespace).name(variables.registryCertificate).check('get').allowed()"
    messageExpression: "request.userInfo.username + ' may not set or change spec.payload.schemaRegistry without the verb get on secrets/' + variables.registryCertificate"
    reason: Forbidden
  # The same goes for a ServiceAccount's token.
  - expression: "!variables.changed || variables.account == '' || authorizer.group('').resource('serviceaccounts').subresource('token').namespace(request.namespace).name(variables.account).check('create').allowed()"
    messageExpression: "request.userInfo.username + ' may not set or change spec.kafka without the verb create on serviceaccounts/token of ' + variables.account"
    reason: Forbidden
  # A status quotes the keys and syntax errors of a ConfigMap. Checking each of 32 by name would exceed the cost limit.
  - expression: "!variables.newSchemas || authorizer.group('').resource('configmaps').namespace(request.namespace).check('get').allowed()"
    messageExpression: "request.userInfo.username + ' may not add or change spec.payload.schemas without the verb get on configmaps in namespace ' + request.namespace"
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}-secrets
  {{- include "redrive.plainMetadata" . | nindent 2 }}
spec:
  policyName: {{ $name }}-secrets
  validationActions: [Deny]
  {{- include "redrive.matchResources" . | nindent 2 }}
---
# No prefix rule limits the topics that a ConsumerGroupDLQ names, so without this it could expose any topic to its previewers.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}-topics
  {{- include "redrive.plainMetadata" . | nindent 2 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [redrive.dev]
      apiVersions: ["*"]
      resources: [consumergroupdlqs]
      operations: [CREATE, UPDATE]
      scope: "*"
  variables:
  # On another cluster, or with other credentials, the same names give access to other records.
  - name: newConnection
    expression: "oldObject == null || object.spec.kafka != oldObject.spec.kafka"
  - name: changedSources
    expression: "variables.newConnection || object.spec.?sourceTopics != oldObject.spec.?sourceTopics"
  - name: changedRetryTopics
    expression: "variables.newConnection || object.spec.?retryTopics != oldObject.spec.?retryTopics"
  - name: changedMapping
    expression: "variables.newConnection || object.spec.?custom != oldObject.spec.?custom"
  # These fields decide which of the topic's records the queue shows.
  - name: readsOtherRecords
    expression: >-
      variables.changedSources || variables.changedMapping
      || object.spec.format != oldObject.spec.format || object.spec.?connector != oldObject.spec.?connector
  # These fields can name other topics for the operator to read or replay to, or copy any header into a status.
  - name: trustedFields
    expression: >-
      (has(object.spec.sourceTopics) && variables.changedSources ? ['spec.sourceTopics'] : []) +
      (has(object.spec.retryTopics) && variables.changedRetryTopics ? ['spec.retryTopics'] : []) +
      (has(object.spec.custom) && variables.changedMapping ? ['spec.custom'] : [])
  validations:
  - expression: "!variables.readsOtherRecords || authorizer.group('redrive.dev').resource('deadlettertopics').namespace(request.namespace).name(object.spec.topic.name).check('read').allowed()"
    messageExpression: "request.userInfo.username + ' may not declare a queue on ' + object.spec.topic.name + ', or change how it is read: the verb read on deadlettertopics/' + object.spec.topic.name + ' (redrive.dev) is not granted'"
    reason: Forbidden
  - expression: "size(variables.trustedFields) == 0 || authorizer.group('redrive.dev').resource('targettopics').namespace(request.namespace).check('publish').allowed()"
    messageExpression: "request.userInfo.username + ' may not set or change ' + variables.trustedFields.join(' and ') + ', or change spec.kafka of such a queue: the verb publish on all targettopics (redrive.dev) is not granted'"
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}-topics
  {{- include "redrive.plainMetadata" . | nindent 2 }}
spec:
  policyName: {{ $name }}-topics
  validationActions: [Deny]
  {{- include "redrive.matchResources" . | nindent 2 }}
---
# A replay to the replay topic needs only the verb publish on the queue, so the topic is checked when it is named.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}-replay-topic
  {{- include "redrive.plainMetadata" . | nindent 2 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [redrive.dev]
      apiVersions: ["*"]
      resources: [sharegroupdlqs, consumergroupdlqs]
      operations: [CREATE, UPDATE]
      scope: "*"
  variables:
  - name: topic
    expression: "object.spec.?replayTopic.?name.orValue('')"
  # On another cluster, or with other credentials, the same name is another target.
  - name: changed
    expression: "oldObject == null || object.spec.?replayTopic != oldObject.spec.?replayTopic || object.spec.kafka != oldObject.spec.kafka"
  validations:
  - expression: "variables.topic == '' || !variables.changed || authorizer.group('redrive.dev').resource('targettopics').namespace(request.namespace).name(variables.topic).check('publish').allowed()"
    messageExpression: "request.userInfo.username + ' may not set or change spec.replayTopic, or change spec.kafka of such a queue: the verb publish on targettopics/' + variables.topic + ' (redrive.dev) is not granted'"
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}-replay-topic
  {{- include "redrive.plainMetadata" . | nindent 2 }}
spec:
  policyName: {{ $name }}-replay-topic
  validationActions: [Deny]
  {{- include "redrive.matchResources" . | nindent 2 }}
---
# Only the operator may write a status.
{{- if .Values.policies.anyName }} Kustomize may rename its ServiceAccount everywhere but here, so it is
# identified by its permission to write statuses in all namespaces. Grant that to no other ServiceAccount.
{{- end }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}-status
  {{- include "redrive.plainMetadata" . | nindent 2 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [redrive.dev]
      apiVersions: ["*"]
      resources: [dlqqueries/status, dlqreplays/status, sharegroupdlqs/status, consumergroupdlqs/status]
      operations: [UPDATE]
      scope: "*"
  validations:
  {{- if not .Values.policies.anyName }}
  - expression: "request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:{{ include "redrive.serviceAccount" . }}'"
  {{- else }}
  - expression: "request.userInfo.username.startsWith('system:serviceaccount:') && authorizer.group('redrive.dev').resource(request.resource.resource).subresource('status').check('patch').allowed()"
  {{- end }}
    message: "only the operator writes this status"
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}-status
  {{- include "redrive.plainMetadata" . | nindent 2 }}
spec:
  policyName: {{ $name }}-status
  validationActions: [Deny]
  {{- include "redrive.matchResources" . | nindent 2 }}
{{- end }}
{{- if not .Values.watchNamespaces }}
{{- /* A DLQReplay's filters and edit can quote keys and secrets, so Kubernetes' role view gets only the queues. */}}
{{- range $role := list "queue-viewer" "viewer" "previewer" "unmasker" "approver" "replayer" "editor" "admin" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-{{ $role }}
  {{- $labels := dict }}
  {{- with get (dict "queue-viewer" "view" "admin" "admin") $role }}
  {{- $labels = dict (print "rbac.authorization.k8s.io/aggregate-to-" .) "true" }}
  {{- end }}
  {{- include "redrive.plainMetadataWith" (list $ $labels dict) | nindent 2 }}
rules:
- apiGroups: [redrive.dev]
  resources: [sharegroupdlqs, consumergroupdlqs{{ if ne $role "queue-viewer" }}, dlqreplays{{ end }}]
  verbs: [get, list, watch]
{{- if not (has $role (list "queue-viewer" "viewer")) }}
- apiGroups: [redrive.dev]
  resources: [dlqreplays]
  verbs: [create, update, patch, delete]
- apiGroups: [redrive.dev]
  resources: [dlqqueries]
  verbs: [get, list, watch, create, delete]
- apiGroups: [redrive.dev]
  resources: [sharegroupdlqs, consumergroupdlqs]
  verbs: [preview]
{{- end }}
{{- if has $role (list "replayer" "editor" "admin") }}
- apiGroups: [redrive.dev]
  resources: [sharegroupdlqs, consumergroupdlqs]
  verbs: [replay, publish]
{{- end }}
{{- if has $role (list "editor" "admin") }}
- apiGroups: [redrive.dev]
  resources: [sharegroupdlqs, consumergroupdlqs]
  verbs: [edit]
{{- end }}
{{- if has $role (list "unmasker" "admin") }}
- apiGroups: [redrive.dev]
  resources: [sharegroupdlqs, consumergroupdlqs]
  verbs: [unmask]
{{- end }}
{{- if has $role (list "approver" "admin") }}
- apiGroups: [redrive.dev]
  resources: [sharegroupdlqs, consumergroupdlqs]
  verbs: [approve]
{{- end }}
{{- if eq $role "admin" }}
- apiGroups: [redrive.dev]
  resources: [sharegroupdlqs, consumergroupdlqs]
  verbs: [create, update, patch, delete]
- apiGroups: [redrive.dev]
  resources: [targettopics]
  verbs: [publish]
- apiGroups: [redrive.dev]
  resources: [deadlettertopics]
  verbs: [read]
{{- end }}
{{- end }}
{{- end }}
