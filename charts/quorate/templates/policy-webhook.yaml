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
    - {apiGroups: [admissionregistration.k8s.io], apiVersions: ["*"], operations: [UPDATE], resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations]}
  matchConditions:
  - name: by-the-operator
    expression: request.userInfo.username == '{{ include "quorate.operatorUser" . }}'
  variables:
  # Each webhook, with its old version.
  - name: pairs
    expression: '[0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11].filter(index, index < oldObject.webhooks.size()).map(index, [dyn(object.webhooks[index]), dyn(oldObject.webhooks[index])])'
  validations:
  - expression: >-
      object.?webhooks.orValue([]).size() == oldObject.webhooks.size() && oldObject.webhooks.size() <= 12 &&
      ['labels', 'annotations', 'finalizers', 'ownerReferences'].all(key, dyn(object.metadata)[?key] == dyn(oldObject.metadata)[?key]) &&
      variables.pairs.all(pair, pair.all(hook,
      dyn(hook).all(key, key == 'clientConfig' || dyn(pair[0])[?key] == dyn(pair[1])[?key]) &&
      dyn(hook).clientConfig.all(key, key == 'caBundle' || dyn(pair[0]).clientConfig[?key] == dyn(pair[1]).clientConfig[?key])))
    message: Quorate's operator may change nothing of its webhook but the caBundle
    reason: Forbidden
---
{{- /* A selector of namespaces matches every cluster-scoped object. */}}
{{ include "quorate.policyBinding" (list . "webhook") }}
{{- end }}
