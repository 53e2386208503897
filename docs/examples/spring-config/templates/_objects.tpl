{{- /* Takes a service's `name` and a `folder`, and returns the name of the folder's ConfigMap. The
hash keeps the folders a/b and a-b apart, and the folder api of shop from the service shop-api. */}}
{{- define "spring.configMapName" }}
{{- if eq .folder "." }}
  {{- .name }}
{{- else }}
  {{- $readable := regexReplaceAll "[^a-z0-9]+" (lower .folder) "-" | trunc 30 }}
  {{- printf "%s-%s-%s" .name $readable (sha256sum .folder | trunc 8) }}
{{- end }}
{{- end }}

{{- /* Returns the name of a folder's volume. */}}
{{- define "spring.volumeName" }}
{{- ternary "config" (printf "config-%s" (sha256sum . | trunc 8)) (eq . ".") }}
{{- end }}

{{- /* Takes the chart as `root`, a `folder` and its `files`, and returns the content of a ConfigMap.
Text in `data` must be UTF-8, and Helm deletes the words <no value> from it. All other files go into
`binaryData`, so that pods get the same bytes. */}}
{{- define "spring.content" }}
{{- $binary := dict -}}
data:
  {{- range $file := .files }}
  {{- $content := $.root.Files.Get (printf "config-repo/%s/%s" $.folder $file | clean) }}
  {{- $isUtf8 := eq $content (list $content | toJson | fromJsonArray | first) }}
  {{- if and $isUtf8 (not (contains "<no value>" $content)) }}
  {{ quote $file }}: {{ quote $content }}
  {{- else }}
  {{- $_ := set $binary $file (b64enc $content) }}
  {{- end }}
  {{- end }}
{{- with $binary }}
binaryData: {{ toJson . }}
{{- end }}
{{- end }}
