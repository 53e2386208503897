{{/*
The name of the Job that withdraws from workloads after protection was turned off; empty if none is due. An annotation of
the operator's Service says whether protection is on, or names the last such Job, which is repeated until it has succeeded.
*/}}
{{- define "quorate.withdrawal.dueJob" -}}
{{- if and (not .Values.protection.enabled) (.Capabilities.APIVersions.Has "v1/Pod") }}
  {{- $namespace := .Release.Namespace }}{{ $operator := include "quorate.operator" . }}
  {{- $state := lookup "v1" "Service" $namespace $operator | dig "metadata" "annotations" "chart.quorate.io/protection" "" }}
  {{- /* Version 0.1 has no such annotation. */}}
  {{- $hasFlag := lookup "apps/v1" "Deployment" $namespace $operator | include "quorate.protection.hasFlag" }}
  {{- $wasOn := or $hasFlag (eq $state "enabled") }}
  {{- $isUnfinished := and $state .Values.rbac.create (not (lookup "batch/v1" "Job" $namespace $state | dig "status" "succeeded" 0)) }}
  {{- /* Argo CD renders each sync as an installation, in which even a list finds nothing. */}}
  {{- $mayHaveBeenOn := and .Values.protection.isSetToFalse .Release.IsInstall (not (lookup "v1" "Service" $namespace "")) }}
  {{- if or $wasOn $isUnfinished $mayHaveBeenOn }}
    {{- /* A Job cannot be changed, so each has its own name. */}}
    {{- $digest := print .Release.Revision (include "quorate.withdrawal.jobSpec" .) | sha256sum | trunc 6 }}
    {{- include "quorate.fullname" . | trunc 44 }}-withdrawal-{{ $digest }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Makes an object a hook of the uninstallation while protection is on, with this weight. */}}
{{- define "quorate.withdrawal.annotations" -}}
{{- $hook := dict "helm.sh/hook" "post-delete" "helm.sh/hook-weight" (last .) "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded,hook-failed" }}
{{- include "quorate.annotations" (list (first .) (ternary $hook (dict) (first .).Values.protection.enabled)) }}
{{- end }}

{{/* A line for each workload that had a verdict when the upgrade began. */}}
{{- define "quorate.withdrawal.exposed" -}}
{{- range $namespace := .Values.operator.namespaces | default (list "") }}
{{- range $kind := without $.Values.workloads.kinds "Rollout" }}
{{- range $workload := (lookup "apps/v1" $kind $namespace "").items }}
{{- range dig "status" "conditions" list $workload }}
{{- if and (eq .type "quorate.io/Accepted") (eq .status "False") }}
{{- $hasFailed := has .reason (list "PodsFailing" "ReleaseFailed") }}
    {{ $kind }} {{ $workload.metadata.namespace }}/{{ $workload.metadata.name }}:
{{- if and $hasFailed (eq $kind "Deployment") $workload.spec.minReadySeconds }} its halted release now goes on.
{{- else if eq .reason "PodsFailing" }} its pods were failing.
{{- else if $hasFailed }} its next pods get the release that has failed.
{{- else }} its next pods get the change that Quorate had rolled back or held.
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- define "quorate.withdrawal.jobSpec" -}}
spec:
  backoffLimit: 2
  activeDeadlineSeconds: 180
  template:
    metadata:
      labels:
        {{- include "quorate.labels" . | nindent 8 }}
        app.kubernetes.io/component: withdrawal
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- range $key, $value := . }}
        {{ regexReplaceAll `^(container\..*)/operator$` $key "${1}/withdrawal" | quote }}: {{ toJson $value }}
        {{- end }}
      {{- end }}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ include "quorate.fullname" . }}-withdrawal
      automountServiceAccountToken: true
      enableServiceLinks: false
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" "hostNetwork" }}
      {{- with get $.Values $field }}
      {{ $field }}:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
      {{- if .Values.hostNetwork }}
      dnsPolicy: ClusterFirstWithHostNet
      {{- end }}
      {{- /* What keeps the operator's replicas apart could leave no node for the Job. */}}
      {{- with omit (.Values.affinity | default dict) "podAntiAffinity" }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
      - name: withdrawal
        image: {{ include "quorate.image" (list . .Values.image) }}
        imagePullPolicy: {{ include "quorate.pullPolicy" (list . .Values.image) }}
        args:
        - --withdraw
        - --workload-kinds={{ without .Values.workloads.kinds "Rollout" | join "," }}
        {{- range .Values.operator.namespaces }}
        - --namespace={{ . }}
        {{- end }}
        {{- /* A variable may lead to the API server. One from a missing Secret may be why the operator is broken. */}}
        env:
        - {name: RUST_LOG, value: info}
        {{- range .Values.extraEnv }}
        {{- if not (or (eq .name "RUST_LOG") (hasPrefix "QUORATE_" .name)) }}
        {{- $variable := deepCopy . }}
        {{- range pick ($variable.valueFrom | default dict) "secretKeyRef" "configMapKeyRef" }}{{ $_ := set . "optional" true }}{{ end }}
        - {{ toJson $variable }}
        {{- end }}
        {{- end }}
        # Some policies demand probes of every pod. The Job's deadline comes before these begin.
        livenessProbe: {httpGet: {path: /livez, port: {{ .Values.metrics.port }}}, initialDelaySeconds: 600}
        readinessProbe: {httpGet: {path: /readyz, port: {{ .Values.metrics.port }}}, initialDelaySeconds: 600}
        terminationMessagePolicy: FallbackToLogsOnError
        securityContext:
          {{- toYaml .Values.securityContext | nindent 10 }}
        resources:
          {{- toYaml .Values.resources | nindent 10 }}
{{- end }}
