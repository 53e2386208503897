{{- $hasWebhook := include "quorate.webhook" . }}
{{- if and (or .Values.protection.enabled .Values.policies.operator.enabled) (or (not $hasWebhook) .Values.operator.namespaces) }}
# Tells whoever applies the annotation quorate.io/protect that it has no effect, where the operator's
# webhook cannot. `kubectl quorate check` of every release knows by the end of the name that this
# policy only warns.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "quorate.fullname" . }}-copy-injection-warnings
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
    - {apiGroups: [apps], apiVersions: [v1], resources: [deployments, statefulsets, daemonsets, replicasets], operations: [CREATE, UPDATE]}
    - {apiGroups: [batch], apiVersions: [v1], resources: [jobs, cronjobs], operations: [CREATE, UPDATE]}
    - {apiGroups: [argoproj.io], apiVersions: ["*"], resources: [rollouts], operations: [CREATE, UPDATE]}
    - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE]}
    {{- if not .Values.operator.namespaces }}
    - {apiGroups: [""], apiVersions: [v1], resources: [namespaces], operations: [CREATE, UPDATE]}
    {{- end }}
  matchConditions:
  {{- if $hasWebhook }}
  - name: is-not-served
    expression: {{ printf "!(request.namespace in %s)" (toJson .Values.operator.namespaces) | quote }}
  {{- end }}
  # Controllers hand the annotations of a workload down.
  - name: is-not-handed-down
    expression: request.resource.resource.matches('^(deployment|statefulset|daemonset)s$') || !has(object.metadata.ownerReferences)
  variables:
  - name: holders
    expression: >-
      [dyn(object), dyn(object).?spec.?template.orValue({}), dyn(object).?spec.?jobTemplate.?spec.?template.orValue({})]
  - name: values
    expression: >-
      variables.holders.map(holder, holder.?metadata.?annotations[?'quorate.io/protect'].orValue('')).filter(value, value != '')
  - name: isLabelled
    expression: object.metadata.?labels[?'quorate.io/protect'].orValue('') in ['true', 'releases']
  - name: isNamespace
    expression: request.kind.kind == 'Namespace'
  - name: asks
    expression: "variables.isNamespace ? variables.isLabelled : variables.values.size() > 0 && variables.values[0] in ['true', 'releases']"
  validations:
  {{- if not .Values.protection.enabled }}
  - expression: '!variables.asks'
    message: quorate.io/protect has no effect until Quorate's chart has the value protection.enabled=true
  {{- end }}
  {{- with .Values.operator.namespaces }}
  - expression: '!variables.asks || request.namespace in {{ toJson . }}'
    message: quorate.io/protect has no effect, because this namespace is not in operator.namespaces of Quorate's chart
  {{- end }}
  - expression: variables.values.all(value, value in ['true', 'releases', 'false'])
    message: quorate.io/protect has no effect unless it is "true", "releases" or "false"
  - expression: "variables.isNamespace ? variables.values.size() == 0 : !variables.isLabelled"
    message: quorate.io/protect has no effect here. It is an annotation of a workload, and a label of a namespace
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ include "quorate.fullname" . }}-copy-injection-warnings
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  policyName: {{ include "quorate.fullname" . }}-copy-injection-warnings
  validationActions: [Warn]
{{- end }}
