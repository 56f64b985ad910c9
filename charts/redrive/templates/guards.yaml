{{- include "redrive.defaults" . }}
{{- if and .Values.podDisruptionBudget.enabled (gt (int .Values.replicas) 1) }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "redrive.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "redrive.metadata" . | nindent 2 }}
spec:
  minAvailable: 1
  # Otherwise a drain waits forever for pods that are running but unready, as they are while the CRDs are missing.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- include "redrive.selector" . | nindent 6 }}
{{- end }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "redrive.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "redrive.metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "redrive.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
  - ports:
    - {port: http}
    {{- range .Values.networkPolicy.extraPorts }}
    - {port: {{ . }}}
    {{- end }}
{{- end }}
