{{- include "redrive.defaults" . }}
{{- $name := include "redrive.name" . }}
{{- $api := "admissionregistration.k8s.io/v1" }}
{{- $beta := not (.Capabilities.APIVersions.Has (print $api "/MutatingAdmissionPolicy")) }}
{{- $metadata := include "redrive.plainMetadata" . }}
{{- if $beta }}
  {{- $api = print $api "beta1" }}
  {{- /* The beta objects are installed as a hook, outside the release. Otherwise the release could be neither upgraded nor uninstalled
  once the API server stops serving the beta. When v1 is available, the release adopts the same objects. */}}
  {{- $hook := dict "helm.sh/hook" "post-install,post-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation" }}
  {{- $owner := dict "meta.helm.sh/release-name" .Release.Name "meta.helm.sh/release-namespace" .Release.Namespace }}
  {{- $metadata = include "redrive.plainMetadataWith" (list . (dict "app.kubernetes.io/managed-by" "Helm") (merge $hook $owner)) }}
{{- end }}
{{- if and .Values.policies.enabled (.Capabilities.APIVersions.Has (print $api "/MutatingAdmissionPolicy")) }}
# Records which user started, suspended or canceled a replay, wrote its edit or created a query, overwriting any annotation that the request carries.
apiVersion: {{ $api }}
kind: MutatingAdmissionPolicy
metadata:
  name: {{ $name }}-asker
  {{- $metadata | nindent 2 }}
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
  {{- range $field, $annotation := dict "cancel" "canceled-by" "suspend" "suspended-by" }}
  - patchType: JSONPatch
    jsonPatch:
      expression: |
        oldObject == null || variables.isQuery || !object.spec.?{{ $field }}.orValue(false) || oldObject.spec.?{{ $field }}.orValue(false) ? [] :
        (has(object.metadata.annotations) ? [] : [JSONPatch{op: "add", path: "/metadata/annotations", value: {}}])
        + [JSONPatch{op: "add", path: "/metadata/annotations/" + jsonpatch.escapeKey("redrive.dev/{{ $annotation }}"), value: request.userInfo.username}]
  {{- end }}
  - patchType: JSONPatch
    jsonPatch:
      expression: |
        variables.isRestored ? [JSONPatch{op: "add", path: "/spec/selection", value: {}}] : []
---
apiVersion: {{ $api }}
kind: MutatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}-asker
  {{- $metadata | nindent 2 }}
spec:
  policyName: {{ $name }}-asker
  {{- include "redrive.matchResources" . | nindent 2 }}
{{- end }}
