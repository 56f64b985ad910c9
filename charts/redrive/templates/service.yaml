{{- include "redrive.defaults" . }}
# Exposes each pod's /metrics to Prometheus.
apiVersion: v1
kind: Service
metadata:
  # Older API servers, including 1.34, require a Service name to start with a letter, but a release name need not.
  name: {{ if regexMatch "^[0-9]" (include "redrive.name" .) }}redrive-{{ end }}{{ include "redrive.name" . }}-metrics
  namespace: {{ .Release.Namespace | quote }}
  {{- include "redrive.metadataWith" (list . (dict "redrive.dev/release" .Release.Name) dict) | nindent 2 }}
spec:
  clusterIP: None
  selector: {{- include "redrive.selector" . | nindent 4 }}
  ports:
  - {name: http, port: 8080, targetPort: http}
