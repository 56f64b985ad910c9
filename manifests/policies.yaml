---
# Source: redrive/templates/policies.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: redrive-viewer
  labels:
    app.kubernetes.io/name: redrive
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
- apiGroups: [redrive.dev]
  resources: [sharegroupdlqs, dlqreplays]
  verbs: [get, list, watch]
---
# Source: redrive/templates/policies.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: redrive-previewer
  labels:
    app.kubernetes.io/name: redrive
rules:
- apiGroups: [redrive.dev]
  resources: [sharegroupdlqs, dlqreplays]
  verbs: [get, list, watch]
- apiGroups: [redrive.dev]
  resources: [dlqreplays]
  verbs: [create, update, patch, delete]
- apiGroups: [redrive.dev]
  resources: [dlqqueries]
  verbs: [get, list, watch, create, delete]
- apiGroups: [redrive.dev]
  resources: [sharegroupdlqs]
  verbs: [preview]
---
# Source: redrive/templates/policies.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: redrive-replayer
  labels:
    app.kubernetes.io/name: redrive
rules:
- apiGroups: [redrive.dev]
  resources: [sharegroupdlqs, dlqreplays]
  verbs: [get, list, watch]
- apiGroups: [redrive.dev]
  resources: [dlqreplays]
  verbs: [create, update, patch, delete]
- apiGroups: [redrive.dev]
  resources: [dlqqueries]
  verbs: [get, list, watch, create, delete]
- apiGroups: [redrive.dev]
  resources: [sharegroupdlqs]
  verbs: [preview]
- apiGroups: [redrive.dev]
  resources: [sharegroupdlqs]
  verbs: [replay, publish]
---
# Source: redrive/templates/policies.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: redrive-admin
  labels:
    app.kubernetes.io/name: redrive
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
- apiGroups: [redrive.dev]
  resources: [sharegroupdlqs, dlqreplays]
  verbs: [get, list, watch]
- apiGroups: [redrive.dev]
  resources: [dlqreplays]
  verbs: [create, update, patch, delete]
- apiGroups: [redrive.dev]
  resources: [dlqqueries]
  verbs: [get, list, watch, create, delete]
- apiGroups: [redrive.dev]
  resources: [sharegroupdlqs]
  verbs: [preview]
- apiGroups: [redrive.dev]
  resources: [sharegroupdlqs]
  verbs: [replay, publish]
- apiGroups: [redrive.dev]
  resources: [sharegroupdlqs]
  verbs: [create, update, patch, delete]
- apiGroups: [redrive.dev]
  resources: [targettopics]
  verbs: [publish]
---
# Source: redrive/templates/policies.yaml
# Who may preview, and who may replay what to where. Never on DELETE: the deletion of a namespace would hang.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: redrive-replays
  labels:
    app.kubernetes.io/name: redrive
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
  - name: dlq
    expression: "authorizer.group('redrive.dev').resource('sharegroupdlqs').namespace(request.namespace).name(object.spec.dlqRef.name)"
  - name: topics
    expression: "authorizer.group('redrive.dev').resource('targettopics').namespace(request.namespace)"
  # What only concerns metadata is nobody's replay.
  - name: asks
    expression: "oldObject == null || object.spec != oldObject.spec"
  - name: action
    expression: "has(object.spec.action) ? object.spec.action : 'Preview'"
  - name: topic
    expression: "has(object.spec.target) && has(object.spec.target.topic) ? object.spec.target.topic : ''"
  # With the token of another object the target is that one's, which can't be seen here.
  - name: quotes
    expression: >-
      has(object.spec.previewToken) && !has(object.spec.target) && !has(object.spec.selection)
      && !(oldObject != null && has(oldObject.status) && has(oldObject.status.preview) && !has(oldObject.status.preview.quotes)
      && oldObject.status.preview.token == object.spec.previewToken)
  validations:
  - expression: "!variables.asks || variables.dlq.check('preview').allowed()"
    messageExpression: "request.userInfo.username + ' may not preview: the verb preview on sharegroupdlqs/' + object.spec.dlqRef.name + ' (redrive.dev) is not granted'"
    reason: Forbidden
  - expression: "!variables.asks || variables.action == 'Preview' || variables.dlq.check('replay').allowed()"
    messageExpression: "request.userInfo.username + ' may not replay or dismiss: the verb replay on sharegroupdlqs/' + object.spec.dlqRef.name + ' (redrive.dev) is not granted'"
    reason: Forbidden
  - expression: "!variables.asks || variables.action != 'Replay' || variables.topic != '' || variables.dlq.check('publish').allowed()"
    messageExpression: "request.userInfo.username + ' may not replay to the source topics: the verb publish on sharegroupdlqs/' + object.spec.dlqRef.name + ' (redrive.dev) is not granted'"
    reason: Forbidden
  - expression: "!variables.asks || variables.action != 'Replay' || variables.topic == '' || variables.topics.name(variables.topic).check('publish').allowed()"
    messageExpression: "request.userInfo.username + ' may not replay to ' + variables.topic + ': the verb publish on targettopics/' + variables.topic + ' (redrive.dev) is not granted'"
    reason: Forbidden
  - expression: "!variables.asks || variables.action != 'Replay' || !variables.quotes || variables.topics.check('publish').allowed()"
    messageExpression: "request.userInfo.username + ' may not replay by the token of another DLQReplay, whose target is not seen here: the verb publish on all targettopics (redrive.dev) is not granted; change the action of the previewed DLQReplay itself'"
    reason: Forbidden
---
# Source: redrive/templates/policies.yaml
# Who may see what is in messages. A question cannot change, so its creation is all there is to check.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: redrive-queries
  labels:
    app.kubernetes.io/name: redrive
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
  validations:
  - expression: "authorizer.group('redrive.dev').resource('sharegroupdlqs').namespace(request.namespace).name(object.spec.dlqRef.name).check('preview').allowed()"
    messageExpression: "request.userInfo.username + ' may not preview: the verb preview on sharegroupdlqs/' + object.spec.dlqRef.name + ' (redrive.dev) is not granted'"
    reason: Forbidden
---
# Source: redrive/templates/policies.yaml
# The operator logs in with what a Secret holds, wherever the object says: that is for those who may read the Secret.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: redrive-secrets
  labels:
    app.kubernetes.io/name: redrive
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [redrive.dev]
      apiVersions: ["*"]
      resources: [sharegroupdlqs]
      operations: [CREATE, UPDATE]
      scope: "*"
  variables:
  - name: asks
    expression: "oldObject == null || object.spec.kafka != oldObject.spec.kafka"
  - name: secrets
    expression: >-
      (has(object.spec.kafka.sasl) ? [object.spec.kafka.sasl.secret.name] : []) +
      (has(object.spec.kafka.tls) && has(object.spec.kafka.tls.clientSecret) ? [object.spec.kafka.tls.clientSecret.name] : []) +
      (has(object.spec.kafka.bindingSecret) ? [object.spec.kafka.bindingSecret.name] : [])
  validations:
  - expression: "!variables.asks || variables.secrets.all(name, authorizer.group('').resource('secrets').namespace(request.namespace).name(name).check('get').allowed())"
    messageExpression: "request.userInfo.username + ' may not have secrets/' + variables.secrets.join(' and secrets/') + ' used without the verb get on each'"
    reason: Forbidden
---
# Source: redrive/templates/policies.yaml
# What a status says is the operator's word alone. It is known by its right to that in all namespaces, as kustomize may change its name
# everywhere but here: give that to no other ServiceAccount.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: redrive-status
  labels:
    app.kubernetes.io/name: redrive
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [redrive.dev]
      apiVersions: ["*"]
      resources: [dlqqueries/status, dlqreplays/status, sharegroupdlqs/status]
      operations: [UPDATE]
      scope: "*"
  validations:
  - expression: "request.userInfo.username.startsWith('system:serviceaccount:') && authorizer.group('redrive.dev').resource(request.resource.resource).subresource('status').check('patch').allowed()"
    message: "only the operator writes this status"
    reason: Forbidden
---
# Source: redrive/templates/policies.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: redrive-replays
  labels:
    app.kubernetes.io/name: redrive
spec:
  policyName: redrive-replays
  validationActions: [Deny]
---
# Source: redrive/templates/policies.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: redrive-queries
  labels:
    app.kubernetes.io/name: redrive
spec:
  policyName: redrive-queries
  validationActions: [Deny]
---
# Source: redrive/templates/policies.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: redrive-secrets
  labels:
    app.kubernetes.io/name: redrive
spec:
  policyName: redrive-secrets
  validationActions: [Deny]
---
# Source: redrive/templates/policies.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: redrive-status
  labels:
    app.kubernetes.io/name: redrive
spec:
  policyName: redrive-status
  validationActions: [Deny]
