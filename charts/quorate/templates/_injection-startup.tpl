{{/* "hook" if `startup: auto` may choose it, or else the obstacle. The hook needs 1.35, and its pods
     cannot wait for the first step of a restart, so only the user chooses it. docs/adr/066-startup-hook.md has the reasons. */}}
{{- define "quorate.injection.autoStartup" -}}
{{- $server := .Capabilities.KubeVersion.Version }}
{{- $nodes := .Values.injection.minNodeVersion }}
{{- if or (semverCompare "<1.35-0" $server) (semverCompare "<1.35-0" ($nodes | default $server)) }}too-old
{{- else if ne (.Values.injection.defaults.startup | default "auto") "auto" }}not-auto
{{- else if not $nodes }}unknown-nodes
{{- else }}hook
{{- end }}
{{- end }}
