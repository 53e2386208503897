{{/* "hook" if `startup: auto` may choose it, or else the obstacle. The hook needs 1.35, and a kubelet
     may be three versions older than its API server. docs/adr/066-startup-hook.md has the reasons. */}}
{{- define "quorate.injection.autoStartup" -}}
{{- $server := .Capabilities.KubeVersion.Version }}
{{- $nodes := .Values.injection.minNodeVersion }}
{{- if or (semverCompare "<1.35-0" $server) (semverCompare "<1.35-0" ($nodes | default $server)) }}too-old
{{- else if ne (.Values.injection.defaults.startup | default "auto") "auto" }}not-auto
{{- else if and (not $nodes) (semverCompare "<1.38-0" $server) }}unknown-nodes
{{- else }}hook
{{- end }}
{{- end }}
