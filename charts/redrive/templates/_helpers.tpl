{{/* The name of everything the chart makes: the release's, with redrive in it. */}}
{{- define "redrive.name" -}}
{{- $app := .Values.nameOverride | default "redrive" }}
{{- if .Values.fullnameOverride }}{{ .Values.fullnameOverride }}
{{- else if contains $app .Release.Name }}{{ .Release.Name | trunc 40 | trimSuffix "-" }}
{{- else }}{{ printf "%s-%s" (.Release.Name | trunc 32 | trimSuffix "-") $app | trunc 40 | trimSuffix "-" }}
{{- end }}
{{- end }}

{{- define "redrive.serviceAccount" -}}
{{ .Values.serviceAccount.name | default (include "redrive.name" .) }}
{{- end }}

{{/*
Only where Helm sees the cluster is the repository asked for: what `helm template` prints may get its image later, from kustomize.
A release that runs the image `redrive` already goes on with it.
*/}}
{{- define "redrive.image" -}}
{{- if not .Values.image.repository }}
  {{- if lookup "apps/v1" "Deployment" .Release.Namespace "" }}
    {{- $running := lookup "apps/v1" "Deployment" .Release.Namespace (include "redrive.name" .) }}
    {{- if not (regexMatch `"image":"redrive[:@]` (toJson $running)) }}
      {{- fail "image.repository is not set, and there is no published image. Build and push one (docs/how-to/install.md), then add --set image.repository=REGISTRY/redrive" }}
    {{- end }}
  {{- end }}
{{- end }}
{{- .Values.image.repository | default "redrive" }}
{{- with .Values.image.digest }}@{{ . }}{{ else }}:{{ .Values.image.tag | default .Chart.AppVersion }}{{ end }}
{{- end }}

{{- define "redrive.selector" -}}
app.kubernetes.io/name: {{ .Values.nameOverride | default "redrive" | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* Flux adds `+` and a digest to the version, which no label takes. */}}
{{- define "redrive.labels" -}}
{{ include "redrive.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63 | trimSuffix "-" }}
{{- end }}

{{/* Labels and annotations of an object. */}}
{{- define "redrive.metadata" -}}
{{ include "redrive.metadataWith" (list . dict dict) }}
{{- end }}

{{/* The same with more, which win: (list $ LABELS ANNOTATIONS). */}}
{{- define "redrive.metadataWith" -}}
{{- $labels := merge dict (index . 1) (include "redrive.labels" (first .) | fromYaml) }}
{{- include "redrive.plainMetadataWith" (list (first .) $labels (last .)) }}
{{- end }}

{{/* Both without Helm's labels, for pods and for what manifests/ is made from. */}}
{{- define "redrive.plainMetadata" -}}
{{ include "redrive.plainMetadataWith" (list . dict dict) }}
{{- end }}

{{- define "redrive.plainMetadataWith" -}}
{{- $values := (first .).Values }}
{{- $app := dict "app.kubernetes.io/name" ($values.nameOverride | default "redrive") -}}
labels: {{- merge dict (index . 1) $app $values.commonLabels | toYaml | nindent 2 }}
{{- with merge dict (last .) $values.commonAnnotations }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* What the operator may do with the objects it works on, in whatever namespaces. */}}
{{- define "redrive.rules" -}}
- apiGroups: [redrive.dev]
  resources: [sharegroupdlqs]
  verbs: [get, list, watch, patch]
- apiGroups: [redrive.dev]
  resources: [dlqreplays, dlqqueries]
  verbs: [get, list, watch, delete]
- apiGroups: [redrive.dev]
  resources: [sharegroupdlqs/status, dlqreplays/status]
  verbs: [patch]
- apiGroups: [redrive.dev]
  resources: [dlqqueries/status]
  verbs: [patch, update]
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
# To know whether the namespace goes of an object that waits for Kafka to be deleted.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get]
# Where spec.kafka.strimziCluster names one.
- apiGroups: [kafka.strimzi.io]
  resources: [kafkas]
  verbs: [get]
{{- if .Values.topicOperator.enabled }}
# Where spec.topic.provisioner is KafkaTopic.
- apiGroups: [kafka.strimzi.io]
  resources: [kafkatopics]
  verbs: [get, create, patch, delete]
{{- end }}
{{- if .Values.readSecrets }}
# By the names that objects have, in their own namespace; never listed.
- apiGroups: [""]
  resources: [secrets]
  verbs: [get]
{{- end }}
{{- end }}

{{/* In which namespaces a policy holds. */}}
{{- define "redrive.where" -}}
{{- if .Values.watchNamespaces -}}
matchResources:
  matchPolicy: Equivalent
  namespaceSelector:
    matchExpressions:
    - {key: kubernetes.io/metadata.name, operator: In, values: {{ toJson .Values.watchNamespaces }}}
  objectSelector: {}
{{- end -}}
{{- end }}
