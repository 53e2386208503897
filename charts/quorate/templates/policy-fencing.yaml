{{- if .Values.policies.fencing.enabled }}
# Fencing tokens only rise. A former leader or lock holder that still writes has a lower token, and
# is rejected.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "quorate.fullname" . }}-fencing
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    {{- range .Values.policies.fencing.resources }}
    - apiGroups: {{ toJson .apiGroups }}
      apiVersions: {{ toJson .apiVersions }}
      operations: [CREATE, UPDATE]
      resources: {{ toJson .resources }}
    {{- end }}
  matchConditions:
  - name: has-fencing-token
    expression: >-
      'quorate.io/fencing-token' in object.metadata.?annotations.orValue({})
      || oldObject != null && 'quorate.io/fencing-token' in oldObject.metadata.?annotations.orValue({})
  - name: not-a-recovery
    expression: '!({{ include "quorate.isRecovery" . }})'
  # A head from a backup has no owner, and the term of a leader in another cluster.
  - name: not-an-adoption
    expression: >-
      !(request.userInfo.username == '{{ include "quorate.operatorUser" . }}' && request.resource.resource == 'secrets' &&
      oldObject != null && dyn(oldObject).?type.orValue('') == 'quorate.io/head' &&
      !has(oldObject.metadata.ownerReferences) && has(object.metadata.ownerReferences))
  variables:
  - name: newToken
    expression: object.metadata.?annotations[?'quorate.io/fencing-token'].orValue('')
  - name: oldToken
    expression: "oldObject == null ? '' : oldObject.metadata.?annotations[?'quorate.io/fencing-token'].orValue('')"
  # 18 digits fit into an int of CEL.
  - name: newIsNumber
    expression: variables.newToken.matches('^(0|[1-9][0-9]{0,17})$')
  - name: oldIsNumber
    expression: variables.oldToken.matches('^(0|[1-9][0-9]{0,17})$')
  validations:
  - expression: variables.newToken != '' || variables.oldToken == ''
    message: annotation quorate.io/fencing-token cannot be removed
    messageExpression: "'annotation quorate.io/fencing-token, now ' + variables.oldToken + ', cannot be removed{{ include "quorate.recoveryHint" . }}'"
    reason: Forbidden
  - expression: variables.newToken == '' || variables.newIsNumber
    message: annotation quorate.io/fencing-token must be a whole number of at most 18 digits, without leading zeros
    reason: Invalid
  - expression: '!variables.newIsNumber || !variables.oldIsNumber || int(variables.newToken) >= int(variables.oldToken)'
    message: annotation quorate.io/fencing-token must not fall
    messageExpression: >-
      'annotation quorate.io/fencing-token is ' + variables.oldToken + ' and must not fall to ' + variables.newToken +
      ': the writer is no longer the leader or lock holder{{ include "quorate.recoveryHint" . }}' +
      '; if resourceVersions went back, run kubectl quorate repair'
    reason: Forbidden
---
{{ include "quorate.policyBinding" (list . "fencing") }}
{{- end }}
