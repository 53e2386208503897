{{- if eq (include "quorate.injection.mode" .) "policy" }}
# Rejects labelled pods with invalid annotations, listing all problems, and labelled pods without a
# sidecar.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "quorate.fullname" . }}-injection
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  {{- include "quorate.injection.match" . | nindent 2 }}
  variables:
  - {name: parameters, expression: params.data}
  {{- include "quorate.injection.variables" . | nindent 2 }}
  validations:
  - expression: variables.excess == '' || variables.isInjected
    messageExpression: "'the pod has more than ' + variables.excess + ', which is the limit of the injection policy: use `kubectl quorate inject`'"
  - expression: variables.excess != '' || variables.problems.size() == 0
    # The API server evaluates every message, also of a rule that holds.
    messageExpression: "variables.excess != '' ? '' : variables.problems.join('; ')"
  - expression: variables.isInjected || variables.excess != '' || variables.problems.size() > 0
    message: >-
      the pod has the label quorate.io/inject, but no sidecar: is there the MutatingAdmissionPolicy
      {{ include "quorate.fullname" . }}-injection, with its binding?
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ include "quorate.fullname" . }}-injection
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  {{- include "quorate.injection.binding" . | nindent 2 }}
  validationActions: [Deny]
{{- end }}
