---
# Source: redrive/templates/asker.yaml
# Records which user started a replay, overwriting any annotation that the request carries.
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
  matchConditions:
  - name: has-spec
    expression: "has(object.spec)"
  mutations:
  - patchType: JSONPatch
    jsonPatch:
      expression: |
        variables.submitted == variables.requester ? [] :
        (has(object.metadata.annotations) ? [] : [JSONPatch{op: "add", path: "/metadata/annotations", value: {}}])
        + [JSONPatch{op: "add", path: "/metadata/annotations/" + jsonpatch.escapeKey("redrive.dev/replay-requested-by"), value: variables.requester}]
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
