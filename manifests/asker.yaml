---
# Source: redrive/templates/asker.yaml
# Records which user started a replay and which wrote its edit, overwriting any annotation that the request carries.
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
      resources: [dlqreplays]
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
