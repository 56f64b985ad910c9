---
# Source: redrive/templates/asker.yaml
# Records who has started a replay, whatever an annotation says beforehand.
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
  - name: said
    expression: "has(object.metadata.annotations) && 'redrive.dev/replay-requested-by' in object.metadata.annotations ? object.metadata.annotations['redrive.dev/replay-requested-by'] : ''"
  - name: known
    expression: "oldObject != null && has(oldObject.metadata.annotations) && 'redrive.dev/replay-requested-by' in oldObject.metadata.annotations ? oldObject.metadata.annotations['redrive.dev/replay-requested-by'] : ''"
  - name: right
    expression: "variables.starts ? request.userInfo.username : variables.known"
  matchConditions:
  - name: a-replay
    expression: "has(object.spec)"
  mutations:
  - patchType: JSONPatch
    jsonPatch:
      expression: |
        variables.said == variables.right ? [] :
        (has(object.metadata.annotations) ? [] : [JSONPatch{op: "add", path: "/metadata/annotations", value: {}}])
        + [JSONPatch{op: "add", path: "/metadata/annotations/" + jsonpatch.escapeKey("redrive.dev/replay-requested-by"), value: variables.right}]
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
