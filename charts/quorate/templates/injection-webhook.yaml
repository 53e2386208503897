{{- $name := include "quorate.webhook" . }}
{{- $injects := eq (include "quorate.injection.mode" .) "webhook" }}
{{- if $name }}
# Sends pods that ask for a sidecar to the operator, which adds it, and then those of protected
# workloads. The operator writes the caBundles.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: {{ $name }}
  {{- /* AKS would rewrite each namespaceSelector, and Helm's next apply would conflict with it. */}}
  {{- include "quorate.annotations" (list . (dict "admissions.enforcer/disabled" "true")) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
webhooks:
{{- range $byAnnotation := ternary (list false true) list $injects }}
{{- with $ }}
- name: {{ ternary "namespace" "sidecar" $byAnnotation }}-injection.quorate.io
  admissionReviewVersions: [v1]
  sideEffects: None
  # No such pod starts without its files.
  failurePolicy: Fail
  timeoutSeconds: {{ .Values.injection.webhook.timeoutSeconds }}
  clientConfig:
    service: {namespace: {{ .Release.Namespace }}, name: {{ $name }}, port: {{ .Values.injection.webhook.port }}, path: /inject{{ if $byAnnotation }}-annotated{{ end }}}
  rules:
  - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE], scope: Namespaced}
  {{- if $byAnnotation }}
  {{- include "quorate.injection.unlabelled" . | nindent 2 }}
  {{- else }}
  objectSelector:
    matchLabels: {quorate.io/inject: "true"}
  {{- end }}
  matchConditions:
  {{- with .Values.operator.namespaces }}
  - name: is-served
    expression: {{ printf "request.namespace in %s" (toJson .) | quote }}
  {{- end }}
  {{- if $byAnnotation }}
  {{- include "quorate.injection.asksByAnnotation" . | nindent 2 }}
  {{- else }}
  # Pods from `kubectl quorate inject` do not depend on the operator.
  - name: has-no-sidecar
    expression: "!{{ include "quorate.injection.hasSidecar" . }}"
  {{- end }}
{{- end }}
{{- end }}
{{- include "quorate.protection.webhooks" . }}
{{- if $injects }}
# Fits the sidecar among the containers of other injectors. An API server calls a webhook again only
# if it has matched before they ran.
- name: neighbours.quorate.io
  admissionReviewVersions: [v1]
  sideEffects: None
  # Pods from `kubectl quorate inject` do not depend on the operator.
  failurePolicy: Ignore
  reinvocationPolicy: IfNeeded
  timeoutSeconds: {{ min 3 .Values.injection.webhook.timeoutSeconds }}
  clientConfig:
    service: {namespace: {{ .Release.Namespace }}, name: {{ $name }}, port: {{ .Values.injection.webhook.port }}, path: /neighbours}
  rules:
  - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE], scope: Namespaced}
  objectSelector:
    matchLabels: {quorate.io/inject: "true"}
  {{- with .Values.operator.namespaces }}
  matchConditions:
  - name: is-served
    expression: {{ printf "request.namespace in %s" (toJson .) | quote }}
  {{- end }}
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  selector:
    {{- include "quorate.operatorSelector" . | nindent 4 }}
  ports:
  - {name: https, port: {{ .Values.injection.webhook.port }}, targetPort: webhook}
---
# The operator stores its certificates here. So no key is in the release, and the operator needs no
# right to create Secrets in its namespace.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
type: Opaque
{{- if $injects }}
---
# Rejects labelled pods that have missed the webhook.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}-injection
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    objectSelector:
      matchLabels: {quorate.io/inject: "true"}
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE]}
  validations:
  - expression: {{ include "quorate.injection.hasSidecar" . }}
    message: >-
      the pod has the label quorate.io/inject, but no sidecar: is there the MutatingWebhookConfiguration {{ $name }}?
---
{{ include "quorate.policyBinding" (list . "webhook-injection") }}
{{- end }}
{{- end }}
