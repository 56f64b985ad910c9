{{- include "redrive.defaults" . }}
{{- $name := include "redrive.name" . }}
{{- $api := "admissionregistration.k8s.io/v1" }}
{{- $beta := not (.Capabilities.APIVersions.Has (print $api "/MutatingAdmissionPolicy")) }}
{{- $metadata := include "redrive.plainMetadata" . }}
{{- if $beta }}
  {{- $api = print $api "beta1" }}
  {{- /* As a hook the beta is no part of the release, which could be neither upgraded nor removed once the API server has the beta no
  more. With the version after it the release takes the same objects over. */}}
  {{- $hook := dict "helm.sh/hook" "post-install,post-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation" }}
  {{- $owner := dict "meta.helm.sh/release-name" .Release.Name "meta.helm.sh/release-namespace" .Release.Namespace }}
  {{- $metadata = include "redrive.plainMetadataWith" (list . (dict "app.kubernetes.io/managed-by" "Helm") (merge $hook $owner)) }}
{{- end }}
{{- if and .Values.policies.enabled (.Capabilities.APIVersions.Has (print $api "/MutatingAdmissionPolicy")) }}
# Records who has started a replay, whatever an annotation says beforehand.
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
apiVersion: {{ $api }}
kind: MutatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}-asker
  {{- $metadata | nindent 2 }}
spec:
  policyName: {{ $name }}-asker
  {{- include "redrive.where" . | nindent 2 }}
{{- end }}
