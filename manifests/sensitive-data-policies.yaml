---
# Source: redrive/templates/sensitive-data-policies.yaml
# Verifies the names that clients state, and checks who may approve and unmask. It is one policy, because the operator tests it with a
# forged approval, and then relies on all of it.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: redrive-identities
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
      resources: [dlqreplays, dlqqueries]
      operations: [CREATE, UPDATE]
      scope: "*"
  variables:
  - name: approvalId
    expression: "dyn(object).metadata.?annotations[?'redrive.dev/approval-id'].orValue('')"
  - name: approvalIdBefore
    expression: "oldObject == null ? '' : dyn(oldObject).metadata.?annotations[?'redrive.dev/approval-id'].orValue('')"
  - name: approver
    expression: "dyn(object).metadata.?annotations[?'redrive.dev/approved-by'].orValue('')"
  - name: approverBefore
    expression: "oldObject == null ? '' : dyn(oldObject).metadata.?annotations[?'redrive.dev/approved-by'].orValue('')"
  - name: cancel
    expression: "dyn(object).metadata.?annotations[?'redrive.dev/canceled-by'].orValue('')"
  - name: cancelBefore
    expression: "oldObject == null ? '' : dyn(oldObject).metadata.?annotations[?'redrive.dev/canceled-by'].orValue('')"
  - name: declineReason
    expression: "dyn(object).metadata.?annotations[?'redrive.dev/decline-reason'].orValue('')"
  - name: declineReasonBefore
    expression: "oldObject == null ? '' : dyn(oldObject).metadata.?annotations[?'redrive.dev/decline-reason'].orValue('')"
  - name: decliner
    expression: "dyn(object).metadata.?annotations[?'redrive.dev/declined-by'].orValue('')"
  - name: declinerBefore
    expression: "oldObject == null ? '' : dyn(oldObject).metadata.?annotations[?'redrive.dev/declined-by'].orValue('')"
  - name: editor
    expression: "dyn(object).metadata.?annotations[?'redrive.dev/edited-by'].orValue('')"
  - name: editorBefore
    expression: "oldObject == null ? '' : dyn(oldObject).metadata.?annotations[?'redrive.dev/edited-by'].orValue('')"
  - name: reader
    expression: "dyn(object).metadata.?annotations[?'redrive.dev/queried-by'].orValue('')"
  - name: readerBefore
    expression: "oldObject == null ? '' : dyn(oldObject).metadata.?annotations[?'redrive.dev/queried-by'].orValue('')"
  - name: starter
    expression: "dyn(object).metadata.?annotations[?'redrive.dev/replay-requested-by'].orValue('')"
  - name: starterBefore
    expression: "oldObject == null ? '' : dyn(oldObject).metadata.?annotations[?'redrive.dev/replay-requested-by'].orValue('')"
  - name: suspend
    expression: "dyn(object).metadata.?annotations[?'redrive.dev/suspended-by'].orValue('')"
  - name: suspendBefore
    expression: "oldObject == null ? '' : dyn(oldObject).metadata.?annotations[?'redrive.dev/suspended-by'].orValue('')"
  - name: verifies
    expression: "dyn(object).metadata.?annotations[?'redrive.dev/verify-names'].orValue('')"
  - name: verifiesBefore
    expression: "oldObject == null ? '' : dyn(oldObject).metadata.?annotations[?'redrive.dev/verify-names'].orValue('')"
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
  - expression: >-
      oldObject == null || variables.cancel in ['', variables.cancelBefore] || (variables.cancel == variables.user
      && dyn(object).spec.?cancel.orValue(false) && !dyn(oldObject).spec.?cancel.orValue(false))
    message: "the annotation redrive.dev/canceled-by must name the user who sets cancel, in the same request"
    reason: Forbidden
  - expression: >-
      oldObject == null || variables.suspend in ['', variables.suspendBefore] || (variables.suspend == variables.user
      && dyn(object).spec.?suspend.orValue(false) && !dyn(oldObject).spec.?suspend.orValue(false))
    message: "the annotation redrive.dev/suspended-by must name the user who sets suspend, in the same request"
    reason: Forbidden
  - expression: "(!variables.unmasks && variables.reader == variables.readerBefore) || (oldObject == null && variables.reader == variables.user)"
    message: "the annotation redrive.dev/queried-by must name the user who creates the DLQQuery, and spec.unmask requires it"
    reason: Forbidden
  - expression: "!variables.unmasks || variables.dlq.check('unmask').allowed()"
    messageExpression: "variables.user + ' may not unmask: the verb unmask on ' + variables.resource + '/' + object.spec.dlqRef.name + ' (redrive.dev) is not granted'"
    reason: Forbidden
---
# Source: redrive/templates/sensitive-data-policies.yaml
# Checks who may weaken a queue's masks or its approval.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: redrive-safeguards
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
# Source: redrive/templates/sensitive-data-policies.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: redrive-identities
  labels:
    app.kubernetes.io/name: redrive
spec:
  policyName: redrive-identities
  validationActions: [Deny]
---
# Source: redrive/templates/sensitive-data-policies.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: redrive-safeguards
  labels:
    app.kubernetes.io/name: redrive
spec:
  policyName: redrive-safeguards
  validationActions: [Deny]
