{{/*
Restores the defaults that Helm drops: those of an empty section, and those added since the installed release when upgrading with
--reuse-values. Every template includes this first. files/defaults.yaml is a copy of values.yaml, which templates can't read.
*/}}
{{- define "redrive.defaults" -}}
{{- include "redrive.fill" (list .Values (omit (.Files.Get "files/defaults.yaml" | fromYaml) "resources")) -}}
{{- end }}

{{/* Null still means "omit" for the operator's resources, and for single entries of the sections listed here. */}}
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
