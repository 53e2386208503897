{{- if .Values.policies.excludedNamespaces }}
# In an excluded namespace, nothing would protect a config's Secrets and pins.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "quorate.fullname" . }}-excluded
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [quorate.io], apiVersions: ["*"], operations: [CREATE], resources: [distributedconfigs]}
  validations:
  - expression: '!(request.namespace in {{ toJson .Values.policies.excludedNamespaces }})'
    message: this namespace is in policies.excludedNamespaces of Quorate's chart; use another namespace, or remove it from that list
    reason: Forbidden
---
{{ include "quorate.policyBinding" (list . "excluded") }}
{{- end }}
