{{- include "redrive.defaults" . }}
{{- if and .Values.serviceMonitor.enabled .Values.podMonitor.enabled }}
{{- fail "serviceMonitor and podMonitor together would count everything twice: enable one of them" }}
{{- end }}
{{- range $kind, $monitor := dict "ServiceMonitor" .Values.serviceMonitor "PodMonitor" .Values.podMonitor }}
{{- if $monitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: {{ $kind }}
metadata:
  name: {{ include "redrive.name" $ }}
  namespace: {{ $.Release.Namespace | quote }}
  {{- include "redrive.metadataWith" (list $ $monitor.labels dict) | nindent 2 }}
spec:
  {{- if eq $kind "ServiceMonitor" }}
  selector:
    # This avoids app.kubernetes.io/instance, which Argo CD may overwrite on the Service with its application name.
    matchLabels: {redrive.dev/release: {{ $.Release.Name | quote }}}
  endpoints:
  {{- else }}
  selector:
    matchLabels: {{- include "redrive.selector" $ | nindent 6 }}
  podMetricsEndpoints:
  {{- end }}
  - port: http
    path: /metrics
    interval: {{ $monitor.interval }}
    # A metric's namespace label refers to a queue or replay, not to the operator.
    honorLabels: true
    {{- with $monitor.relabelings }}
    relabelings: {{- toYaml . | nindent 4 }}
    {{- end }}
    {{- with $monitor.metricRelabelings }}
    metricRelabelings: {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
{{- end }}
