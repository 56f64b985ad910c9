{{/* The prefix of all object names: the release name, combined with "redrive". */}}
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
The repository is required only when Helm can see the cluster, because kustomize may set the image in `helm template` output later.
A release that already runs the image `redrive` keeps it.
*/}}
{{- define "redrive.image" -}}
{{- if not .Values.image.repository }}
  {{- if lookup "apps/v1" "Deployment" .Release.Namespace "" }}
    {{- $running := lookup "apps/v1" "Deployment" .Release.Namespace (include "redrive.name" .) }}
    {{- if not (regexMatch `"image":"redrive[:@]` (toJson $running)) }}
      {{- fail "image.repository is not set. Install the chart that make release packages (docs/how-to/install.md), or add --set image.repository=REGISTRY/redrive" }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if and (regexMatch `://|:[^/]*$` (.Values.image.repository | default "")) (not .Values.image.digest) }}
  {{- fail "image.repository has a scheme or a tag. Write it as registry.example/redrive, and put the tag in image.tag" }}
{{- end }}
{{- .Values.image.repository | default "redrive" }}
{{- with .Values.image.digest }}@{{ . }}{{ else }}:{{ .Values.image.tag | default .Chart.AppVersion }}{{ end }}
{{- end }}

{{- define "redrive.selector" -}}
app.kubernetes.io/name: {{ .Values.nameOverride | default "redrive" | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* Flux appends `+` and a digest to the version, and `+` is not valid in a label. */}}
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

{{/* Labels and annotations, with extra ones that take precedence: (list $ LABELS ANNOTATIONS). */}}
{{- define "redrive.metadataWith" -}}
{{- $labels := merge dict (index . 1) (include "redrive.labels" (first .) | fromYaml) }}
{{- include "redrive.plainMetadataWith" (list (first .) $labels (last .)) }}
{{- end }}

{{/* Variants without Helm's labels, for pods and for the templates that manifests/ is rendered from. */}}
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

{{/* The operator's permissions in the watched namespaces. */}}
{{- define "redrive.rules" -}}
- apiGroups: [redrive.dev]
  resources: [sharegroupdlqs]
  verbs: [get, list, watch, patch]
- apiGroups: [redrive.dev]
  resources: [consumergroupdlqs]
  verbs: [get, list, watch]
- apiGroups: [redrive.dev]
  resources: [dlqreplays, dlqqueries]
  verbs: [get, list, watch, delete]
# For spec.autoReplay, and for a dry run that tests the policies. These allow replays only to the source topics, and without edits.
- apiGroups: [redrive.dev]
  resources: [dlqreplays]
  verbs: [create, patch]
- apiGroups: [redrive.dev]
  resources: [sharegroupdlqs, consumergroupdlqs]
  verbs: [preview, replay, publish]
- apiGroups: [redrive.dev]
  resources: [sharegroupdlqs/status, consumergroupdlqs/status, dlqreplays/status]
  verbs: [patch]
- apiGroups: [redrive.dev]
  resources: [dlqqueries/status]
  verbs: [patch, update]
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
# To detect that a namespace is being deleted while a finalizer waits for Kafka.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get]
# For spec.kafka.strimziCluster.
- apiGroups: [kafka.strimzi.io]
  resources: [kafkas]
  verbs: [get]
{{- if .Values.topicOperator.enabled }}
# To find the KafkaTopic that manages a topic, and to write it for spec.topic.provisioner: KafkaTopic.
- apiGroups: [kafka.strimzi.io]
  resources: [kafkatopics]
  verbs: [get, list, create, patch, delete]
{{- end }}
{{- if .Values.readSecrets }}
# Secrets are read by name, in the namespace of the object that refers to them, and never listed.
- apiGroups: [""]
  resources: [secrets]
  verbs: [get]
{{- end }}
{{- if .Values.readConfigMaps }}
# For spec.payload.schemas. ConfigMaps are read in the same way as Secrets.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get]
{{- end }}
{{- end }}

{{/* Limits an admission policy to the watched namespaces. */}}
{{- define "redrive.matchResources" -}}
{{- if .Values.watchNamespaces -}}
matchResources:
  matchPolicy: Equivalent
  namespaceSelector:
    matchExpressions:
    - {key: kubernetes.io/metadata.name, operator: In, values: {{ toJson .Values.watchNamespaces }}}
  objectSelector: {}
{{- end -}}
{{- end }}
