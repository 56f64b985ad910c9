{{- include "redrive.defaults" . }}
{{- $name := include "redrive.name" . }}
{{- if .Values.policies.enabled }}
# Verifies the names that clients state, and checks who may approve and unmask. It is one policy, because the operator tests it with a
# forged approval, and then relies on all of it.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}-identities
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
      resources: [dlqreplays, dlqqueries]
      operations: [CREATE, UPDATE]
      scope: "*"
  variables:
  {{- range $variable, $annotation := dict "verifies" "verify-names" "starter" "replay-requested-by" "editor" "edited-by" "approver" "approved-by" "approvalId" "approval-id" "decliner" "declined-by" "declineReason" "decline-reason" "reader" "queried-by" "cancel" "canceled-by" "suspend" "suspended-by" }}
  - name: {{ $variable }}
    expression: "dyn(object).metadata.?annotations[?'redrive.dev/{{ $annotation }}'].orValue('')"
  - name: {{ $variable }}Before
    expression: "oldObject == null ? '' : dyn(oldObject).metadata.?annotations[?'redrive.dev/{{ $annotation }}'].orValue('')"
  {{- end }}
  - name: user
    expression: "request.userInfo.username"
  - name: resource
    expression: "object.spec.dlqRef.?kind.orValue('ShareGroupDLQ') == 'ConsumerGroupDLQ' ? 'consumergroupdlqs' : 'sharegroupdlqs'"
  - name: dlq
    expression: "authorizer.group('redrive.dev').resource(variables.resource).namespace(request.namespace).name(object.spec.dlqRef.name)"
  - name: approves
    expression: "variables.approver != '' && (variables.approver != variables.approverBefore || variables.approvalId != variables.approvalIdBefore)"
  - name: declines
    expression: "variables.decliner != '' && (variables.decliner != variables.declinerBefore || variables.declineReason != variables.declineReasonBefore)"
  - name: starts
    expression: >-
      dyn(object).spec.?action.orValue('Preview') != (oldObject == null ? 'Preview' : dyn(oldObject).spec.?action.orValue('Preview'))
  - name: unmasks
    expression: "oldObject == null && has(dyn(object).spec.unmask)"
  validations:
  - expression: "!variables.approves || variables.approver == variables.user"
    message: "the annotation redrive.dev/approved-by must name the requesting user; leave it out of a copied DLQReplay"
    reason: Forbidden
  - expression: "!variables.declines || variables.decliner == variables.user"
    message: "the annotation redrive.dev/declined-by must name the requesting user; leave it out of a copied DLQReplay"
    reason: Forbidden
  - expression: "!(variables.approves || variables.declines) || variables.dlq.check('approve').allowed()"
    messageExpression: "variables.user + ' may not approve: the verb approve on ' + variables.resource + '/' + object.spec.dlqRef.name + ' (redrive.dev) is not granted'"
    reason: Forbidden
  - expression: "!variables.approves || (variables.user != variables.starter && variables.user != variables.editor)"
    messageExpression: "variables.user + ' started this or wrote its edit, so another user must approve it'"
    reason: Forbidden
  - expression: "oldObject == null || variables.verifies == '' || variables.verifies == variables.verifiesBefore"
    message: "the annotation redrive.dev/verify-names can be set only when a DLQReplay is created; create a new one"
    reason: Forbidden
  - expression: "variables.verifies == '' || variables.starter == variables.starterBefore || (variables.starts && variables.starter == variables.user)"
    message: "the annotation redrive.dev/replay-requested-by must name the user who sets action, and cannot change; leave it out of a copied DLQReplay"
    reason: Forbidden
  - expression: "variables.verifies == '' || variables.editor == variables.editorBefore || (oldObject == null && variables.editor == variables.user)"
    message: "the annotation redrive.dev/edited-by must name the user who creates the DLQReplay, and cannot change; leave it out of a copied DLQReplay"
    reason: Forbidden
  {{- range $field, $annotation := dict "cancel" "canceled-by" "suspend" "suspended-by" }}
  - expression: >-
      oldObject == null || variables.{{ $field }} in ['', variables.{{ $field }}Before] || (variables.{{ $field }} == variables.user
      && dyn(object).spec.?{{ $field }}.orValue(false) && !dyn(oldObject).spec.?{{ $field }}.orValue(false))
    message: "the annotation redrive.dev/{{ $annotation }} must name the user who sets {{ $field }}, in the same request"
    reason: Forbidden
  {{- end }}
  - expression: "(!variables.unmasks && variables.reader == variables.readerBefore) || (oldObject == null && variables.reader == variables.user)"
    message: "the annotation redrive.dev/queried-by must name the user who creates the DLQQuery, and spec.unmask requires it"
    reason: Forbidden
  - expression: "!variables.unmasks || variables.dlq.check('unmask').allowed()"
    messageExpression: "variables.user + ' may not unmask: the verb unmask on ' + variables.resource + '/' + object.spec.dlqRef.name + ' (redrive.dev) is not granted'"
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}-identities
  {{- include "redrive.plainMetadata" . | nindent 2 }}
spec:
  policyName: {{ $name }}-identities
  validationActions: [Deny]
  {{- include "redrive.matchResources" . | nindent 2 }}
---
# Checks who may weaken a queue's masks or its approval.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}-safeguards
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
  - name: dlq
    expression: "authorizer.group('redrive.dev').resource(request.resource.resource).namespace(request.namespace).name(object.metadata.name)"
  - name: masksBefore
    expression: "oldObject == null ? [] : oldObject.spec.?payload.?mask.orValue([])"
  # Another schema or mapping could show a masked value under another name.
  - name: weakensMasks
    expression: >-
      size(variables.masksBefore) > 0 && (variables.masksBefore.exists(mask, !(mask in object.spec.?payload.?mask.orValue([])))
      || object.spec.?payload.?schemas != oldObject.spec.?payload.?schemas
      || object.spec.?payload.?schemaRegistry != oldObject.spec.?payload.?schemaRegistry
      || dyn(object).spec.?custom != dyn(oldObject).spec.?custom || dyn(object).spec.?format != dyn(oldObject).spec.?format)
  - name: approval
    expression: "object.spec.?approval.?required.orValue('')"
  - name: weakensApproval
    expression: "oldObject != null && has(oldObject.spec.approval) && variables.approval != oldObject.spec.approval.required && variables.approval != 'Always'"
  # Automatic replays wait for no approval.
  - name: automates
    expression: "variables.approval != '' && has(object.spec.autoReplay) && (oldObject == null || object.spec.?autoReplay != oldObject.spec.?autoReplay)"
  - name: applied
    expression: "dyn(object).metadata.?annotations[?'kubectl.kubernetes.io/last-applied-configuration'].orValue('')"
  - name: appliedBefore
    expression: "oldObject == null ? '' : dyn(oldObject).metadata.?annotations[?'kubectl.kubernetes.io/last-applied-configuration'].orValue('')"
  # Client-side apply drops a null, which would remove a safeguard or widen automatic replay. Only its annotation shows that.
  - name: droppedNull
    expression: >-
      variables.applied == variables.appliedBefore ? '' : variables.applied.find(
      '"(payload|mask|approval|selection|causes|sourceTopics|sourcePartitions|errorContains|minDeliveries)":null')
  validations:
  - expression: "variables.droppedNull == ''"
    messageExpression: "variables.droppedNull.find('[a-zA-Z]+') + ' is null, as when a template leaves it empty; give it a value or leave it out'"
    reason: Invalid
  - expression: "!variables.weakensMasks || variables.dlq.check('unmask').allowed()"
    messageExpression: "request.userInfo.username + ' may not remove or change a mask, or change how masked messages are decoded: the verb unmask on ' + request.resource.resource + '/' + object.metadata.name + ' (redrive.dev) is not granted'"
    reason: Forbidden
  - expression: "!(variables.weakensApproval || variables.automates) || variables.dlq.check('approve').allowed()"
    messageExpression: "request.userInfo.username + ' may not weaken spec.approval, or set spec.autoReplay beside it: the verb approve on ' + request.resource.resource + '/' + object.metadata.name + ' (redrive.dev) is not granted'"
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}-safeguards
  {{- include "redrive.plainMetadata" . | nindent 2 }}
spec:
  policyName: {{ $name }}-safeguards
  validationActions: [Deny]
  {{- include "redrive.matchResources" . | nindent 2 }}
{{- end }}
