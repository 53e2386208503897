{{- $name := include "quorate.webhook" . }}
{{- if $name }}
# An operator that could change its webhook's rules could read and change every write in the
# cluster. So no value turns this policy off.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [admissionregistration.k8s.io], apiVersions: ["*"], operations: [UPDATE], resources: [mutatingwebhookconfigurations]}
  matchConditions:
  - name: by-the-operator
    expression: request.userInfo.username == '{{ include "quorate.operatorUser" . }}'
  variables:
  - name: hooks
    expression: '[dyn(object.webhooks[0]), dyn(oldObject.webhooks[0])]'
  validations:
  - expression: >-
      object.?webhooks.orValue([]).size() == 1 && oldObject.webhooks.size() == 1 &&
      ['labels', 'annotations', 'finalizers', 'ownerReferences'].all(key, dyn(object.metadata)[?key] == dyn(oldObject.metadata)[?key]) &&
      variables.hooks.all(hook,
      dyn(hook).all(key, key == 'clientConfig' || variables.hooks[0][?key] == variables.hooks[1][?key]) &&
      hook.clientConfig.all(key, key == 'caBundle' || variables.hooks[0].clientConfig[?key] == variables.hooks[1].clientConfig[?key]))
    message: Quorate's operator may change nothing of its webhook but the caBundle
    reason: Forbidden
---
{{- /* A selector of namespaces matches every cluster-scoped object. */}}
{{ include "quorate.policyBinding" (list . "webhook") }}
{{- end }}
