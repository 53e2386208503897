{{/* The kinds that can be protected, with commas between. */}}
{{- define "quorate.protection.kinds" -}}
{{- if .Values.protection.enabled }}{{ without .Values.workloads.kinds "Rollout" | join "," }}{{ end }}
{{- end }}

{{/* "true" if the operator watches and restarts workloads, which protection needs too. */}}
{{- define "quorate.restarts" -}}
{{- if or .Values.workloads.enabled .Values.protection.enabled }}true{{ end }}
{{- end }}

{{/* The webhooks of protection. They fail open, so no pod and no release depends on the operator. */}}
{{- define "quorate.protection.webhooks" -}}
{{- $resources := list }}
{{- range include "quorate.protection.kinds" . | splitList "," | compact }}
{{- $resources = append $resources (printf "%ss" (lower .)) }}
{{- end }}
{{- range $subject := ternary (list "workload" "namespace" "pod") list (gt (len $resources) 0) }}
{{- with $ }}
- name: {{ $subject }}-protection.quorate.io
  admissionReviewVersions: [v1]
  failurePolicy: Ignore
  timeoutSeconds: 10
  clientConfig:
    service: {namespace: {{ .Release.Namespace }}, name: {{ include "quorate.webhook" . }}, port: {{ .Values.injection.webhook.port }}, path: /protect-{{ $subject }}}
  {{- if eq $subject "pod" }}
  # The first pod of a template makes its copies.
  sideEffects: NoneOnDryRun
  rules:
  - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE], scope: Namespaced}
  {{- else }}
  sideEffects: None
  rules:
  - {apiGroups: [apps], apiVersions: [v1], resources: {{ toJson $resources }}, operations: [CREATE, UPDATE], scope: Namespaced}
  {{- end }}
  {{- if eq $subject "namespace" }}
  namespaceSelector:
    matchLabels: {quorate.io/protect: "true"}
  {{- end }}
  matchConditions:
  {{- with .Values.operator.namespaces }}
  - name: is-served
    expression: {{ printf "request.namespace in %s" (toJson .) | quote }}
  {{- end }}
  {{- if eq $subject "pod" }}
  - name: has-a-stamp
    expression: object.metadata.?annotations[?'quorate.io/stamp'].hasValue()
  {{- else }}
  - name: has-no-stamp
    expression: "!object.spec.?template.?metadata.?annotations[?'quorate.io/stamp'].hasValue()"
  {{- end }}
  {{- if eq $subject "workload" }}
  - name: is-annotated-or-had-a-stamp
    expression: >-
      object.metadata.?annotations[?'quorate.io/protect'].hasValue() ||
      object.spec.?template.?metadata.?annotations[?'quorate.io/protect'].hasValue() ||
      oldObject != null && oldObject.spec.?template.?metadata.?annotations[?'quorate.io/stamp'].hasValue()
  {{- end }}
{{- end }}
{{- end }}
{{- end }}
