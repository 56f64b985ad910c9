{{/*
Puts back the defaults that Helm leaves out: of a section with nothing under it, and of values newer than the release under
--reuse-values. Every template begins with this. files/defaults.yaml is values.yaml, which templates can't read.
*/}}
{{- define "redrive.defaults" -}}
{{- include "redrive.fill" (list .Values (omit (.Files.Get "files/defaults.yaml" | fromYaml) "resources")) -}}
{{- end }}

{{/* Null keeps its meaning, "leave it out", for the operator's resources and for single entries of the sections named here. */}}
{{- define "redrive.fill" -}}
{{- $values := first . }}
{{- range $key, $default := last . }}
  {{- if kindIs "invalid" (index $values $key) }}
    {{- $_ := set $values $key $default }}
  {{- else if and (kindIs "map" $default) (not (has $key (list "operator" "labels" "resources" "podSecurityContext" "securityContext"))) }}
    {{- include "redrive.fill" (list (index $values $key) $default) }}
  {{- end }}
{{- end }}
{{- end }}
