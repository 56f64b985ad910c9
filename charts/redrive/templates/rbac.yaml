{{- include "redrive.defaults" . }}
{{- if .Values.serviceAccount.create }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "redrive.serviceAccount" . }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "redrive.metadataWith" (list . dict .Values.serviceAccount.annotations) | nindent 2 }}
{{- else if not .Values.serviceAccount.name }}
{{- fail "serviceAccount.create is false: set serviceAccount.name to an existing ServiceAccount" }}
{{- end }}
{{- if not .Values.watchNamespaces }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "redrive.name" . }}
  {{- include "redrive.metadata" . | nindent 2 }}
rules:
{{ include "redrive.rules" . }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ include "redrive.name" . }}
  {{- include "redrive.metadata" . | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ include "redrive.name" . }}
subjects:
- kind: ServiceAccount
  name: {{ include "redrive.serviceAccount" . }}
  namespace: {{ .Release.Namespace | quote }}
{{- end }}
{{- range .Values.watchNamespaces }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "redrive.name" $ }}
  namespace: {{ quote . }}
  {{- include "redrive.metadata" $ | nindent 2 }}
rules:
{{ include "redrive.rules" $ }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "redrive.name" $ }}
  namespace: {{ quote . }}
  {{- include "redrive.metadata" $ | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "redrive.name" $ }}
subjects:
- kind: ServiceAccount
  name: {{ include "redrive.serviceAccount" $ }}
  namespace: {{ $.Release.Namespace | quote }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "redrive.name" . }}-lease
  namespace: {{ .Release.Namespace | quote }}
  {{- include "redrive.metadata" . | nindent 2 }}
rules:
# A rule for create can't name the object.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [{{ include "redrive.name" . }}]
  verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "redrive.name" . }}-lease
  namespace: {{ .Release.Namespace | quote }}
  {{- include "redrive.metadata" . | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "redrive.name" . }}-lease
subjects:
- kind: ServiceAccount
  name: {{ include "redrive.serviceAccount" . }}
  namespace: {{ .Release.Namespace | quote }}
