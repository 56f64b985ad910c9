{{/*
Puts back the defaults that Helm leaves out: of a section with nothing under it, and of values newer than the release under
--reuse-values. Every template begins with this. files/defaults.yaml is values.yaml, which templates can't read.
*/}}
{{- define "redrive.defaults" -}}
{{- include "redrive.fill" (list .Values (.Files.Get "files/defaults.yaml" | fromYaml)) -}}
{{- end }}

{{/* Null keeps its meaning, "leave it out", for resources and for a single flag, label or field of a security context. */}}
{{- define "redrive.fill" -}}
{{- $values := first . }}
{{- range $key, $default := omit (last .) "resources" }}
  {{- if kindIs "invalid" (index $values $key) }}
    {{- $_ := set $values $key $default }}
  {{- else if and (kindIs "map" $default) (not (has $key (list "operator" "labels" "podSecurityContext" "securityContext"))) }}
    {{- include "redrive.fill" (list (index $values $key) $default) }}
  {{- end }}
{{- end }}
{{- end }}
