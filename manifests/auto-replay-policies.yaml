---
# Source: redrive/templates/auto-replay-policies.yaml
# The operator replays on behalf of whoever writes the spec. Any change counts, because a new address or group config alone
# would change what it sends.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: redrive-auto-replay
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
      resources: [sharegroupdlqs, consumergroupdlqs]
      operations: [CREATE, UPDATE]
      scope: "*"
  variables:
  - name: dlq
    expression: "authorizer.group('redrive.dev').resource(request.resource.resource).namespace(request.namespace).name(object.metadata.name)"
  - name: changed
    expression: >-
      oldObject == null ? has(object.spec.autoReplay)
      : (has(object.spec.autoReplay) || has(oldObject.spec.autoReplay)) && object.spec != oldObject.spec
  # An application's exceptions can quote payloads, and the status counts the messages that match.
  - name: searchesExceptions
    expression: "request.resource.resource == 'consumergroupdlqs' && object.spec.?autoReplay.?selection.?errorContains.hasValue()"
  validations:
  - expression: "!variables.changed || variables.dlq.check('replay').allowed()"
    messageExpression: "request.userInfo.username + ' may not set spec.autoReplay, or change a queue that has it: the verb replay on ' + request.resource.resource + '/' + object.metadata.name + ' (redrive.dev) is not granted'"
    reason: Forbidden
  - expression: "!variables.changed || variables.dlq.check('publish').allowed()"
    messageExpression: "request.userInfo.username + ' may not set spec.autoReplay, or change a queue that has it: the verb publish on ' + request.resource.resource + '/' + object.metadata.name + ' (redrive.dev) is not granted'"
    reason: Forbidden
  - expression: "!variables.changed || !variables.searchesExceptions || variables.dlq.check('preview').allowed()"
    messageExpression: "request.userInfo.username + ' may not search exceptions with spec.autoReplay.selection.errorContains: the verb preview on consumergroupdlqs/' + object.metadata.name + ' (redrive.dev) is not granted'"
    reason: Forbidden
---
# Source: redrive/templates/auto-replay-policies.yaml
# Only the operator may mark a replay as automatic, because the log then shows no user for it.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: redrive-auto-replay-label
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
  - name: changed
    expression: >-
      object.metadata.?labels[?'redrive.dev/auto-replay-run'].orValue('')
      != (oldObject == null ? '' : oldObject.metadata.?labels[?'redrive.dev/auto-replay-run'].orValue(''))
  validations:
  - expression: "!variables.changed || request.userInfo.username.startsWith('system:serviceaccount:') && authorizer.group('redrive.dev').resource('dlqreplays').subresource('status').check('patch').allowed()"
    message: "only the operator sets or changes the label redrive.dev/auto-replay-run; leave it out of a copied DLQReplay, and exclude DLQReplays from a restore"
    reason: Forbidden
---
# Source: redrive/templates/auto-replay-policies.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: redrive-auto-replay
  labels:
    app.kubernetes.io/name: redrive
spec:
  policyName: redrive-auto-replay
  validationActions: [Deny]
---
# Source: redrive/templates/auto-replay-policies.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: redrive-auto-replay-label
  labels:
    app.kubernetes.io/name: redrive
spec:
  policyName: redrive-auto-replay-label
  validationActions: [Deny]
