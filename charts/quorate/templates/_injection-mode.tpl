{{/* "true" if the cluster serves MutatingAdmissionPolicies. Without a cluster, as in `helm template`,
     Helm knows no kinds, and --kube-version decides. */}}
{{- define "quorate.injection.hasPolicies" -}}
{{- $apis := .Capabilities.APIVersions }}
{{- if $apis.Has "admissionregistration.k8s.io/v1/MutatingAdmissionPolicy" }}true
{{- else if $apis.Has "admissionregistration.k8s.io/v1/MutatingWebhookConfiguration" }}
{{- else if semverCompare ">=1.36.0-0" .Capabilities.KubeVersion.Version }}true
{{- end }}
{{- end }}

{{/* policy, webhook or none. */}}
{{- define "quorate.injection.mode" -}}
{{- if ne .Values.injection.mode "auto" }}{{ .Values.injection.mode }}
{{- else if include "quorate.injection.hasPolicies" . }}policy
{{- else }}webhook
{{- end }}
{{- end }}

{{/* The name of the webhooks' configuration, Service and Secret. Empty if neither injection nor
     protection needs them. */}}
{{- define "quorate.webhook" -}}
{{- if or (eq (include "quorate.injection.mode" .) "webhook") .Values.protection.enabled }}{{ include "quorate.fullname" . }}-webhook{{ end }}
{{- end }}

{{/* The webhook's parameters, as JSON. It reads no namespace, so discovery recognizes OpenShift. */}}
{{- define "quorate.webhook.parameters" -}}
{{- $parameters := include "quorate.injection.parameters" . | fromYaml }}
{{- if .Capabilities.APIVersions.Has "security.openshift.io/v1" }}
{{- $parameters = set (set $parameters "user" "") "group" "" }}
{{- end }}
{{- toJson $parameters }}
{{- end }}
