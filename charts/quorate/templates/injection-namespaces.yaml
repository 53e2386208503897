{{- if ne .Values.injection.mode "none" }}
# Rejects annotated pods that have missed the injection. The injection gives a pod the label
# quorate.io/inject, so this policy sees none of the others.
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
    {{- include "quorate.injection.unlabelled" . | nindent 4 }}
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE]}
  matchConditions:
  {{- include "quorate.injection.asksByAnnotation" . | nindent 2 }}
  validations:
  - expression: 'false'
    message: >-
      the pod has the annotation quorate.io/config or quorate.io/api, but it got
      no sidecar: upgrade Quorate's chart, which restores the injection
---
{{ include "quorate.policyBinding" (list . "injection-namespaces") }}
{{- end }}
