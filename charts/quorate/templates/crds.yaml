{{- /* Included as text, since parsing and writing them as YAML would change large numbers. */}}
{{- if .Values.crds.install }}
{{- $files := .Files.Glob "files/crds/*.yaml" }}
{{- if not $files }}
{{- fail "this copy of the chart has no files/crds/*.yaml: use a complete one, or apply the CRDs yourself and set crds.install=false" }}
{{- end }}
{{- range $path, $_ := $files }}
---
{{- $own := ternary (dict "helm.sh/resource-policy" "keep") (dict) $.Values.crds.keep }}
{{- $annotations := include "quorate.annotations" (list $ $own) }}
{{- $metadata := printf "\nmetadata:%s\n  labels:\n%s\n  name:" $annotations (include "quorate.labels" $ | indent 4) }}
{{ regexReplaceAllLiteral "(?s)\nmetadata:\n.*?\n  name:" ($.Files.Get $path) $metadata }}
{{- end }}
{{- end }}
