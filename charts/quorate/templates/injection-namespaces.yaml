{{- if ne .Values.injection.mode "none" }}
# Rejects annotated pods that have missed the injection in a labelled namespace. The injection gives
# them the label quorate.io/inject, so this policy sees none of the others.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "quorate.fullname" . }}-injection-namespaces
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    {{- include "quorate.injection.namespaceSelectors" . | nindent 4 }}
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE]}
  matchConditions:
  {{- include "quorate.injection.isAnnotated" . | nindent 2 }}
  validations:
  - expression: {{ include "quorate.injection.hasSidecar" . }}
    message: >-
      the pod has annotations of Quorate, and its namespace the label quorate.io/injection, but it got
      no sidecar: upgrade Quorate's chart, which restores the injection
---
{{ include "quorate.policyBinding" (list . "injection-namespaces") }}
{{- end }}
