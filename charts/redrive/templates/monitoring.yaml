{{- include "redrive.defaults" . }}
{{- if .Values.prometheusRule.enabled }}
{{- $values := .Values.prometheusRule }}
{{- $losing := list "ShareVersionTooLow" "PrefixMismatch" "InvalidTopicName" "CreationNotAllowed" "TopicMissing"
  "NotEnabledForGroups" "CompactedTopic" "MessageSizeTooSmall" "UnderReplicated" "BrokersNotAuthorized" "ConfigReverted" }}
{{- /* Some Prometheus setups overwrite the label namespace. */}}
{{- $namespace := "{{ $labels.queue_namespace }}" }}
{{- $alerts := .Files.Get "files/monitoring/alerts.yaml"
  | replace "LOSING_REASONS" (join "|" $losing)
  | replace "QUEUE_LABELS" "queue_namespace, namespace, name, kind"
  | replace "QUEUE_NAMESPACE" $namespace
  | replace "QUEUE_KIND" "{{ if $labels.kind }}consumergroupdlq{{ else }}sharegroupdlq{{ end }}"
  | replace "QUEUE_NAME" "{{ if $labels.kind }}cgdlq/{{ end }}{{ $labels.name }}"
  | replace "OPEN_FOR_SECONDS" ($values.openForSeconds | int64 | toString)
  | replace "EXPIRES_WITHIN_SECONDS" ($values.expiresWithinSeconds | int64 | toString)
  | replace "FAILURE_BURST" ($values.failureBurst | int64 | toString)
  | replace "BROKER_SELECTOR" (.Values.brokerMetrics.selector | default "")
  | replace "RELEASE_NAMESPACE" .Release.Namespace
  | fromYamlArray }}
{{- $names := list }}
{{- $rules := list }}
{{- range $alerts }}
  {{- $names = append $names .alert }}
  {{- $_ := merge .labels (dict "namespace" $namespace) }}
  {{- $runbook := dict }}
  {{- if $values.runbookUrl }}{{ $runbook = dict "runbook_url" (printf "%s#%s" $values.runbookUrl (lower .alert)) }}{{ end }}
  {{- $lacksMetrics := and (eq .alert "RedriveBrokerWritesFailing") (not $.Values.brokerMetrics.enabled) }}
  {{- if not (or $lacksMetrics (has .alert $values.disabled)) }}
    {{- $rules = append $rules (mergeOverwrite . (dict "labels" $values.alertLabels "annotations" $runbook)) }}
  {{- end }}
{{- end }}
{{- range $values.disabled }}
  {{- if not (has . $names) }}
    {{- fail (printf "prometheusRule.disabled: there is no alert %s. The alerts are: %s" . (join ", " $names)) }}
  {{- end }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "redrive.name" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "redrive.metadataWith" (list . $values.labels dict) | nindent 2 }}
spec:
  groups:
  - name: redrive
    rules: {{- toYaml $rules | nindent 6 }}
{{- end }}
{{- if .Values.grafanaDashboard.enabled }}
{{- $dashboard := .Files.Get "files/monitoring/grafana.json" }}
{{- if .Values.brokerMetrics.enabled }}
  {{- $selector := .Values.brokerMetrics.selector | default "" | toJson | trimPrefix "\"" | trimSuffix "\"" }}
  {{- $panels := .Files.Get "files/monitoring/grafana-broker-panels.json" | replace "BROKER_SELECTOR" $selector | fromJsonArray }}
  {{- $parsed := fromJson $dashboard }}
  {{- $dashboard = set $parsed "panels" (concat $parsed.panels $panels) | toPrettyJson }}
{{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "redrive.name" . }}-grafana
  namespace: {{ .Values.grafanaDashboard.namespace | default .Release.Namespace | quote }}
  {{- include "redrive.metadataWith" (list . .Values.grafanaDashboard.labels .Values.grafanaDashboard.annotations) | nindent 2 }}
data:
  redrive.json: | {{- $dashboard | trim | nindent 4 }}
{{- end }}
