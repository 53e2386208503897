{{- if and .Values.volumeRefresh.enabled .Values.policies.volumeRefresh.enabled }}
# RBAC has no rights for single fields: an operator that may patch pods could change their images.
# This policy restricts it to one annotation.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "quorate.fullname" . }}-volume-refresh
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: ["*"]
      operations: ["*"]
      resources: [pods, pods/*]
  matchConditions:
  - name: by-the-operator
    expression: request.userInfo.username == '{{ include "quorate.operatorUser" . }}'
  {{- if include "quorate.restarts" . }}
  # The policy `protection` restricts that.
  - name: is-no-deletion
    expression: request.operation != 'DELETE'
  - name: is-no-eviction
    expression: request.?subResource != optional.of('eviction')
  {{- end }}
  variables:
  {{- include "quorate.isSmall" (list "metadata.?annotations") | nindent 2 }}
  - name: newAnnotations
    expression: 'object == null ? {} : object.metadata.?annotations.orValue({})'
  - name: oldAnnotations
    expression: 'oldObject == null ? {} : oldObject.metadata.?annotations.orValue({})'
  validations:
  {{- include "quorate.mustBeSmall" "annotations" | nindent 2 }}
  - expression: request.operation == 'UPDATE' && !has(request.subResource)
    message: Quorate's operator may only update pods, not their subresources
    reason: Forbidden
  - expression: >-
      request.operation != 'UPDATE' || has(request.subResource) || !variables.isSmall || object.spec == oldObject.spec &&
      object.metadata.?labels == oldObject.metadata.?labels && object.metadata.?finalizers == oldObject.metadata.?finalizers &&
      object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences &&
      variables.newAnnotations.all(key, key == 'quorate.io/revision' || variables.oldAnnotations[?key] == optional.of(variables.newAnnotations[key])) &&
      variables.oldAnnotations.all(key, key == 'quorate.io/revision' || key in variables.newAnnotations)
    message: Quorate's operator may change nothing of a pod but the annotation quorate.io/revision
    reason: Forbidden
---
{{ include "quorate.policyBinding" (list . "volume-refresh") }}
{{- end }}
