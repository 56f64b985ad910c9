{{- include "redrive.defaults" . }}
# For Prometheus: /metrics of each pod.
apiVersion: v1
kind: Service
metadata:
  # Older API servers, as that of Kubernetes 1.34, want a Service's name to begin with a letter; a release's need not.
  name: {{ if regexMatch "^[0-9]" (include "redrive.name" .) }}redrive-{{ end }}{{ include "redrive.name" . }}-metrics
  namespace: {{ .Release.Namespace | quote }}
  {{- include "redrive.metadataWith" (list . (dict "redrive.dev/release" .Release.Name) dict) | nindent 2 }}
spec:
  clusterIP: None
  selector: {{- include "redrive.selector" . | nindent 4 }}
  ports:
  - {name: http, port: 8080, targetPort: http}
