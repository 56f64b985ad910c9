{{- include "redrive.defaults" . }}
{{- /* A flag that is repeated, or that conflicts with the RBAC rules, would otherwise only show up as a crashing pod. */}}
{{- range .Values.extraArgs }}
  {{- $flag := regexFind "^--[a-z-]+" . | trimPrefix "--" }}
  {{- $value := $flag | replace "-" "_" | camelcase | untitle }}
  {{- if hasKey $.Values.operator $value }}{{ fail (printf "extraArgs has --%s: set operator.%s instead" $flag $value) }}{{ end }}
  {{- with get (dict "namespaces" "watchNamespaces" "lease-name" "fullnameOverride") $flag }}
    {{- fail (printf "extraArgs has --%s: set %s instead" $flag .) }}
  {{- end }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "redrive.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "redrive.metadata" . | nindent 2 }}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels: {{- include "redrive.selector" . | nindent 6 }}
  template:
    metadata:
      {{- $labels := merge (include "redrive.selector" . | fromYaml) .Values.podLabels }}
      {{- include "redrive.plainMetadataWith" (list . $labels .Values.podAnnotations) | nindent 6 }}
    spec:
      serviceAccountName: {{ include "redrive.serviceAccount" . }}
      # This is explicit because a custom ServiceAccount may turn it off.
      automountServiceAccountToken: true
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      # Prefer different nodes for the replicas.
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels: {{- include "redrive.selector" . | nindent 12 }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
      - name: redrive
        {{- if not .Values.image.repository }}
        # This image is a placeholder: set image.repository.
        {{- end }}
        image: {{ include "redrive.image" . | quote }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        args:
        - run
        - --lease-name={{ include "redrive.name" . }}
        {{- with .Values.watchNamespaces }}
        - {{ printf "--namespaces=%s" (join "," .) | quote }}
        {{- end }}
        {{- with .Values.operator }}
        {{- range $flag, $value := dict "ledger-topic" .ledgerTopic "ledger-partitions" .ledgerPartitions "ledger-replication-factor" .ledgerReplicationFactor "resync-seconds" .resyncSeconds "lease-seconds" .leaseSeconds "log-format" .logFormat "transactional-id-prefix" .transactionalIdPrefix "assertion-audiences" (join "," .assertionAudiences) "sts-endpoint" .stsEndpoint "glue-endpoint" .glueEndpoint }}
        {{- if $value }}
        - --{{ $flag }}={{ $value }}
        {{- end }}
        {{- end }}
        {{- if not (kindIs "invalid" .requiredPrefix) }}
        - {{ printf "--required-prefix=%s" .requiredPrefix | quote }}
        {{- end }}
        {{- end }}
        {{- range .Values.extraArgs }}
        - {{ quote . }}
        {{- end }}
        {{- if or .Values.operator.log .Values.extraEnv }}
        env:
        {{- with .Values.operator.log }}
        - {name: RUST_LOG, value: {{ quote . }}}
        {{- end }}
        {{- with .Values.extraEnv }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- end }}
        ports:
        - {name: http, containerPort: 8080}
        livenessProbe:
          httpGet: {path: /healthz, port: http}
          periodSeconds: 10
          # A restart interrupts replays, so a CPU-starved pod gets longer than the default of one second.
          timeoutSeconds: 5
        # A pod is ready when the CRDs exist and the API server responds, regardless of Kafka and of leadership.
        readinessProbe:
          httpGet: {path: /readyz, port: http}
          periodSeconds: 5
        {{- with .Values.resources }}
        resources: {{- toYaml . | nindent 10 }}
        {{- end }}
        securityContext: {{- toYaml .Values.securityContext | nindent 10 }}
        {{- with .Values.extraVolumeMounts }}
        volumeMounts: {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.extraVolumes }}
      volumes: {{- toYaml . | nindent 6 }}
      {{- end }}
