{{/* Shared by several templates: names, labels, images, and the operator's user name. */}}

{{- define "quorate.name" -}}
{{ .Values.nameOverride | default .Chart.Name | trunc 63 | trimSuffix "-" }}
{{- end }}

{{- define "quorate.fullname" -}}
{{- if .Values.fullnameOverride }}{{ .Values.fullnameOverride }}
{{- else if contains (include "quorate.name" .) .Release.Name }}{{ .Release.Name | trunc 50 | trimSuffix "-" }}
{{- else }}{{ printf "%s-%s" .Release.Name (include "quorate.name" .) | trunc 50 | trimSuffix "-" }}
{{- end }}
{{- end }}

{{- define "quorate.operator" -}}
{{ include "quorate.fullname" . }}-operator
{{- end }}

{{/* The labels of every object. */}}
{{- define "quorate.labels" -}}
app.kubernetes.io/name: {{ include "quorate.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- with .Values.commonLabels }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* commonAnnotations and the object's own, which have precedence; empty if there are none:
     include "quorate.annotations" (list . (dict "a" "b")). */}}
{{- define "quorate.annotations" -}}
{{- $own := dict }}{{ if gt (len .) 1 }}{{ $own = index . 1 }}{{ end }}
{{- with merge (dict) $own ((first .).Values.commonAnnotations | default dict) }}
{{- dict "annotations" . | toYaml | nindent 2 }}
{{- end }}
{{- end }}

{{/* The labels that select the operator's pods. They must not change, since a Deployment's selector
     cannot. */}}
{{- define "quorate.operatorSelector" -}}
app.kubernetes.io/name: {{ include "quorate.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
app.kubernetes.io/component: operator
{{- end }}

{{- define "quorate.serviceAccount" -}}
{{ .Values.serviceAccount.name | default (include "quorate.operator" .) }}
{{- end }}

{{/* The operator's user name, for policies. */}}
{{- define "quorate.operatorUser" -}}
system:serviceaccount:{{ .Release.Namespace }}:{{ include "quorate.serviceAccount" . }}
{{- end }}

{{/* An image's name: include "quorate.image" (list . .Values.sidecar.image). */}}
{{- define "quorate.image" -}}
{{- $root := index . 0 }}{{- $image := index . 1 }}
{{- with $root.Values.global.imageRegistry | default $image.registry }}{{ . }}/{{ end }}{{ $image.repository }}
{{- if $image.digest }}@{{ $image.digest }}{{ else }}:{{ $image.tag | default $root.Chart.AppVersion }}{{ end }}
{{- end }}

{{/* Not empty for an image that a node would ask Docker Hub's account `quorate` for. That account is
     not the project's, and the operator can read Secrets. With a digest, the source does not matter.
     libs/injection/src/parameters.rs has the same rule. */}}
{{- define "quorate.isUnpublished" -}}
{{- $name := include "quorate.image" . }}
{{- if and (regexMatch `^((index\.|registry-1\.)?docker\.io/)?quorate/` $name) (not (contains "@" $name)) }}true{{ end }}
{{- end }}

{{/* An image's pull policy, with the arguments of "quorate.image". */}}
{{- define "quorate.pullPolicy" -}}
{{- if include "quorate.isUnpublished" . }}Never{{ else }}{{ (index . 1).pullPolicy }}{{ end }}
{{- end }}

{{- define "quorate.unpublishedAdvice" -}}
Images are never pulled from Docker Hub's account quorate, because it is not the project's.
If pods show ErrImageNeverPull, push the images to your registry and set global.imageRegistry.
{{- end }}

{{/* Completes the values that follow from others, or that `helm upgrade --reuse-values` lacks. */}}
{{- define "quorate.derivedValues" -}}
{{- $_ := set .Values "clusterQuorums" (.Values.clusterQuorums | default (dict "enabled" true)) }}
{{- $given := toString (.Values.protection | default dict).enabled }}
{{- $isOn := eq $given "true" }}
{{- if not (has $given (list "true" "false")) }}{{ $isOn = not (empty (include "quorate.protection.isOnByDefault" .)) }}{{ end }}
{{- $_ = set .Values "protection" (dict "enabled" $isOn "isSetToFalse" (eq $given "false")) }}
{{- $_ = set .Values.protection "withdrawalJob" (include "quorate.withdrawal.dueJob" .) }}
{{- $_ = set .Values.metrics "port" (.Values.metrics.port | default 8080) }}
{{- if .Values.hostNetwork }}
  {{- if eq (int .Values.injection.webhook.port) 10250 }}{{ $_ = set .Values.injection.webhook "port" 10271 }}{{ end }}
  {{- if eq (int .Values.metrics.port) 8080 }}{{ $_ = set .Values.metrics "port" 10272 }}{{ end }}
{{- end }}
{{- end }}

{{/* "true" unless the release neither injects sidecars nor grants their rights. */}}
{{- define "quorate.servesSidecars" -}}
{{- if or (ne .Values.injection.mode "none") .Values.rbac.podAccess }}true{{ end }}
{{- end }}

{{/* The features that the release leaves out, so that `kubectl quorate check` does not miss them. */}}
{{- define "quorate.leftOut" -}}
{{- $names := list }}
{{- range $name, $isOn := dict "sidecars" (include "quorate.servesSidecars" .) "coordination" .Values.coordination.enabled "clusterQuorums" .Values.clusterQuorums.enabled }}
{{- if not $isOn }}{{ $names = append $names $name }}{{ end }}
{{- end }}
{{- join "," $names }}
{{- end }}

{{/* Where the operator and its withdrawal may connect to, from the value networkPolicy. */}}
{{- define "quorate.egress" }}
  egress:
  - ports:
    {{- range .egress.apiServerPorts }}
    - {port: {{ . }}, protocol: TCP}
    {{- end }}
    {{- with .egress.apiServerTo }}
    to:
      {{- toYaml . | nindent 6 }}
    {{- end }}
  {{- with .egress.extra }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}
