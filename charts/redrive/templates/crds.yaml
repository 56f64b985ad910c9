{{- include "redrive.defaults" . }}
{{- if .Values.crds.install }}
{{- range $path, $_ := .Files.Glob "files/crds/*.yaml" }}
{{- $crd := $.Files.Get $path | fromYaml }}
{{- $_ := merge $crd.metadata (include "redrive.metadata" $ | fromYaml) }}
---
{{ toYaml $crd }}
{{- end }}
{{- end }}
