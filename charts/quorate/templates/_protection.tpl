{{/*
"true" if protection is on although protection.enabled is not set. An operator that is installed keeps its state, so that
no upgrade grants rights or undoes the emergency switch. Its Service is asked first, because an upgrade that fails halfway
has changed the Service before the Deployment.

Any other release gets protection, unless it lacks the policy that confines these rights. So does one that is rendered
without a cluster, since it must be what `helm install` gives.
*/}}
{{- define "quorate.protection.isOnByDefault" -}}
{{- $service := lookup "v1" "Service" .Release.Namespace (include "quorate.operator" .) }}
{{- $deployment := lookup "apps/v1" "Deployment" .Release.Namespace (include "quorate.operator" .) }}
{{- $state := dig "metadata" "annotations" "chart.quorate.io/protection" "" $service }}
{{- if $state }}{{ if eq $state "enabled" }}true{{ end }}
{{- else if or $service $deployment }}{{ include "quorate.protection.hasFlag" $deployment }}
{{- else if .Values.policies.operator.enabled }}true
{{- end }}
{{- end }}

{{/* "true" if the operator of this Deployment protects workloads. */}}
{{- define "quorate.protection.hasFlag" -}}
{{- if dig "spec" dict . | toJson | contains `"--protect-workloads"` }}true{{ end }}
{{- end }}

{{/* The kinds that can be protected, with commas between. */}}
{{- define "quorate.protection.kinds" -}}
{{- if .Values.protection.enabled }}{{ without .Values.workloads.kinds "Rollout" | join "," }}{{ end }}
{{- end }}

{{/* "true" if the operator watches and restarts workloads, which protection needs too. */}}
{{- define "quorate.restarts" -}}
{{- if or .Values.workloads.enabled .Values.protection.enabled }}true{{ end }}
{{- end }}

{{/*
CEL: a write changes nothing of a Deployment's strategy but to restore a lowered default or, if the argument is true, to lower one.
*/}}
{{- define "quorate.protection.onlyPaces" -}}
dyn(object).spec.strategy.type == dyn(oldObject).spec.strategy.type && ['maxSurge', 'maxUnavailable'].all(field,
{{- $new := "string(dyn(dyn(object).spec.strategy.?rollingUpdate[?field].orValue('')))" }}
{{- $old := replace "object" "oldObject" $new }} {{ $new }} == {{ $old }} ||
{{- if . }} {{ $old }} == '25%' && {{ $new }}.matches('^(1|1?[0-9]%)$') ||{{ end }} {{ $new }} == '25%' &&
{{- "" }} dyn(oldObject).metadata.?annotations[?'quorate.io/lowered'].orValue('').contains(field) && {{ $old }}.matches('^(1|1?[0-9]%)$'))
{{- end }}

{{/* The webhooks of protection. They fail open, so no pod and no release depends on the operator. */}}
{{- define "quorate.protection.webhooks" -}}
{{- $resources := list }}
{{- range include "quorate.protection.kinds" . | splitList "," | compact }}
{{- $resources = append $resources (printf "%ss" (lower .)) }}
{{- end }}
{{- $subjects := ternary (list "workload" "namespace" "pod") list (gt (len $resources) 0) }}
{{- if has "deployments" $resources }}{{ $subjects = append $subjects "status" }}{{ end }}
{{- range $subject := $subjects }}
{{- with $ }}
- name: {{ $subject }}-protection.quorate.io
  admissionReviewVersions: [v1]
  failurePolicy: Ignore
  timeoutSeconds: 5
  clientConfig:
    service: {namespace: {{ .Release.Namespace }}, name: {{ include "quorate.webhook" . }}, port: {{ .Values.injection.webhook.port }}, path: /protect-{{ $subject }}}
  {{- if eq $subject "pod" }}
  # The first pod of a template makes its copies.
  sideEffects: NoneOnDryRun
  rules:
  - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE], scope: Namespaced}
  {{- else }}
  sideEffects: None
  {{- if eq $subject "workload" }}
  # Only the final template shows whether a write is a release.
  reinvocationPolicy: IfNeeded
  {{- end }}
  rules:
  {{- if eq $subject "status" }}
  - {apiGroups: [apps], apiVersions: [v1], resources: [deployments/status], operations: [UPDATE], scope: Namespaced}
  {{- else }}
  - {apiGroups: [apps], apiVersions: [v1], resources: {{ toJson $resources }}, operations: [CREATE, UPDATE], scope: Namespaced}
  {{- end }}
  {{- end }}
  {{- if eq $subject "namespace" }}
  namespaceSelector:
    matchExpressions: [{key: quorate.io/protect, operator: In, values: ["true", releases]}]
  {{- end }}
  matchConditions:
  {{- with .Values.operator.namespaces }}
  - name: is-served
    expression: {{ printf "request.namespace in %s" (toJson .) | quote }}
  {{- end }}
  {{- if ne $subject "pod" }}
  - name: is-not-by-the-operator
    expression: request.userInfo.username != '{{ include "quorate.operatorUser" . }}'
  {{- end }}
  {{- if eq $subject "pod" }}
  - name: has-a-stamp
    expression: object.metadata.?annotations[?'quorate.io/stamp'].hasValue()
  {{- else if eq $subject "status" }}
  - name: has-a-failed-release
    expression: >-
      oldObject.?status.?conditions.orValue([]).exists(condition,
      condition.type == 'quorate.io/Accepted' && condition.?reason.orValue('') == 'ReleaseFailed')
  {{- else if eq $subject "namespace" }}
  - name: has-no-stamp
    expression: "!object.spec.?template.?metadata.?annotations[?'quorate.io/stamp'].hasValue()"
  {{- else }}
  - name: has-no-stamp-or-another-rollout
    expression: >-
      !object.spec.?template.?metadata.?annotations[?'quorate.io/stamp'].hasValue() ||
      oldObject != null && ['template', 'minReadySeconds', 'strategy', 'progressDeadlineSeconds'].exists(field,
      dyn(object.spec)[?field] != dyn(oldObject.spec)[?field])
  - name: is-annotated-or-had-a-stamp
    expression: >-
      object.metadata.?annotations[?'quorate.io/protect'].hasValue() ||
      object.spec.?template.?metadata.?annotations[?'quorate.io/protect'].hasValue() ||
      oldObject != null && oldObject.spec.?template.?metadata.?annotations[?'quorate.io/stamp'].hasValue()
  {{- end }}
{{- end }}
{{- end }}
{{- end }}
