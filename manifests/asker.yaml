---
# Source: redrive/templates/asker.yaml
# Records which user started, suspended or canceled a replay, wrote its edit or created a query, overwriting any annotation that the request carries.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: redrive-asker
  labels:
    app.kubernetes.io/name: redrive
spec:
  failurePolicy: Fail
  reinvocationPolicy: Never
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
  - name: starts
    expression: "has(object.spec.action) && object.spec.action != 'Preview' && (oldObject == null || !has(oldObject.spec.action) || oldObject.spec.action != object.spec.action)"
  - name: submitted
    expression: "has(object.metadata.annotations) && 'redrive.dev/replay-requested-by' in object.metadata.annotations ? object.metadata.annotations['redrive.dev/replay-requested-by'] : ''"
  - name: previous
    expression: "oldObject != null && has(oldObject.metadata.annotations) && 'redrive.dev/replay-requested-by' in oldObject.metadata.annotations ? oldObject.metadata.annotations['redrive.dev/replay-requested-by'] : ''"
  - name: requester
    expression: "variables.starts ? request.userInfo.username : variables.previous"
  - name: submittedEditor
    expression: "has(object.metadata.annotations) && 'redrive.dev/edited-by' in object.metadata.annotations ? object.metadata.annotations['redrive.dev/edited-by'] : ''"
  - name: previousEditor
    expression: "oldObject != null && has(oldObject.metadata.annotations) && 'redrive.dev/edited-by' in oldObject.metadata.annotations ? oldObject.metadata.annotations['redrive.dev/edited-by'] : ''"
  - name: editor
    expression: "oldObject == null && has(object.spec.edit) ? request.userInfo.username : variables.previousEditor"
  - name: isQuery
    expression: "request.resource.resource == 'dlqqueries'"
  # The names are right from the start, so the validating policy may vouch for them.
  - name: mark
    expression: "variables.isQuery ? 'redrive.dev/queried-by' : 'redrive.dev/verify-names'"
  # A manifest that is restored with its own token looks like one that quotes another object's, which needs more permissions.
  # With a selection, it cannot quote.
  - name: isRestored
    expression: >-
      oldObject == null && has(object.spec.previewToken) && !has(object.spec.target) && !has(object.spec.selection)
      && object.metadata.?managedFields.orValue([]).exists(entry, entry.?manager.orValue('') in ['argocd-controller', 'kustomize-controller', 'helm-controller', 'helm'])
      && !authorizer.group('redrive.dev').resource('targettopics').namespace(request.namespace).check('publish').allowed()
  matchConditions:
  - name: has-spec
    expression: "has(object.spec)"
  mutations:
  - patchType: JSONPatch
    jsonPatch:
      expression: |
        variables.submitted == variables.requester && variables.submittedEditor == variables.editor ? [] :
        (has(object.metadata.annotations) ? [] : [JSONPatch{op: "add", path: "/metadata/annotations", value: {}}])
        + (variables.submitted == variables.requester ? [] :
          [JSONPatch{op: "add", path: "/metadata/annotations/" + jsonpatch.escapeKey("redrive.dev/replay-requested-by"), value: variables.requester}])
        + (variables.submittedEditor == variables.editor ? [] :
          [JSONPatch{op: "add", path: "/metadata/annotations/" + jsonpatch.escapeKey("redrive.dev/edited-by"), value: variables.editor}])
  - patchType: JSONPatch
    jsonPatch:
      expression: |
        oldObject != null ? [] :
        (has(object.metadata.annotations) ? [] : [JSONPatch{op: "add", path: "/metadata/annotations", value: {}}])
        + [JSONPatch{op: "add", path: "/metadata/annotations/" + jsonpatch.escapeKey(variables.mark), value: variables.isQuery ? request.userInfo.username : "true"}]
  - patchType: JSONPatch
    jsonPatch:
      expression: |
        oldObject == null || variables.isQuery || !object.spec.?cancel.orValue(false) || oldObject.spec.?cancel.orValue(false) ? [] :
        (has(object.metadata.annotations) ? [] : [JSONPatch{op: "add", path: "/metadata/annotations", value: {}}])
        + [JSONPatch{op: "add", path: "/metadata/annotations/" + jsonpatch.escapeKey("redrive.dev/canceled-by"), value: request.userInfo.username}]
  - patchType: JSONPatch
    jsonPatch:
      expression: |
        oldObject == null || variables.isQuery || !object.spec.?suspend.orValue(false) || oldObject.spec.?suspend.orValue(false) ? [] :
        (has(object.metadata.annotations) ? [] : [JSONPatch{op: "add", path: "/metadata/annotations", value: {}}])
        + [JSONPatch{op: "add", path: "/metadata/annotations/" + jsonpatch.escapeKey("redrive.dev/suspended-by"), value: request.userInfo.username}]
  - patchType: JSONPatch
    jsonPatch:
      expression: |
        variables.isRestored ? [JSONPatch{op: "add", path: "/spec/selection", value: {}}] : []
---
# Source: redrive/templates/asker.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: redrive-asker
  labels:
    app.kubernetes.io/name: redrive
spec:
  policyName: redrive-asker
