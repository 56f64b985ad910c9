{{- include "redrive.defaults" . }}
{{- if .Values.dashboard.enabled }}
{{- $name := printf "%s-dashboard" (include "redrive.name" .) }}
{{- /* A separate name keeps these pods out of the operator's Service, PodDisruptionBudget and NetworkPolicy. */}}
{{- $selector := dict "app.kubernetes.io/name" "redrive-dashboard" "app.kubernetes.io/instance" .Release.Name }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  {{- include "redrive.metadataWith" (list . $selector dict) | nindent 2 }}
spec:
  replicas: {{ dig "replicas" 1 .Values.dashboard }}
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      {{- include "redrive.plainMetadataWith" (list . (merge dict $selector .Values.podLabels) .Values.podAnnotations) | nindent 6 }}
    spec:
      # The dashboard uses its users' tokens and has none of its own.
      automountServiceAccountToken: false
      {{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" "affinity" "priorityClassName" }}
      {{- with get $.Values $field }}
      {{ $field }}: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      containers:
      - name: dashboard
        image: {{ include "redrive.image" . | quote }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        command: [/usr/bin/kubectl-redrive]
        args:
        - dashboard
        - --shared
        - --port=8080
        {{- with .Values.dashboard }}
        {{- range $flag, $value := dict "hosts" (join "," .hosts) "token-header" .tokenHeader "cluster-name" .clusterName "namespaces" (join "," $.Values.watchNamespaces) }}
        {{- if $value }}
        - {{ printf "--%s=%s" $flag $value | quote }}
        {{- end }}
        {{- end }}
        {{- end }}
        ports:
        - {name: http, containerPort: 8080}
        livenessProbe:
          httpGet: {path: /healthz, port: http}
          timeoutSeconds: 5
        readinessProbe:
          httpGet: {path: /healthz, port: http}
          periodSeconds: 5
          timeoutSeconds: 5
        {{- with .Values.dashboard.resources }}
        resources: {{- toYaml . | nindent 10 }}
        {{- end }}
        securityContext: {{- toYaml .Values.securityContext | nindent 10 }}
        volumeMounts:
        - {name: cluster, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
      volumes:
      # Provides what an in-cluster client needs to trust the API server, without the token.
      - name: cluster
        projected:
          sources:
          - configMap:
              name: kube-root-ca.crt
              items: [{key: ca.crt, path: ca.crt}]
          - downwardAPI:
              items: [{path: namespace, fieldRef: {apiVersion: v1, fieldPath: metadata.namespace}}]
---
apiVersion: v1
kind: Service
metadata:
  # Older API servers require a Service name to start with a letter.
  name: {{ if regexMatch "^[0-9]" $name }}redrive-{{ end }}{{ $name }}
  namespace: {{ quote .Release.Namespace }}
  {{- include "redrive.metadataWith" (list . $selector dict) | nindent 2 }}
spec:
  selector: {{- toYaml $selector | nindent 4 }}
  ports:
  - {name: http, port: 80, targetPort: http}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  {{- include "redrive.metadataWith" (list . $selector dict) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
  - ports:
    - {port: http}
    {{- range .Values.networkPolicy.extraPorts }}
    - {port: {{ . }}}
    {{- end }}
{{- end }}
{{- end }}
