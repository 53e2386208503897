{{- if .Values.policies.locks.enabled }}
# A Lease that is held as a lock cannot be deleted. Otherwise the next client would get the lock,
# while the holder does not know that it has lost it. A RedLock's Lease cannot be deleted even when
# it is free, since it stores the last fencing token.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "quorate.fullname" . }}-locks
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [coordination.k8s.io]
      apiVersions: ["*"]
      operations: [DELETE]
      resources: [leases]
  matchConditions:
  - name: is-a-lock
    expression: "['quorate.io/lock', 'quorate.io/redlock'].exists(key, key in oldObject.metadata.?annotations.orValue({}))"
  - name: not-by-a-controller
    expression: '!({{ include "quorate.isController" . }})'
  - name: not-a-recovery
    expression: '!({{ include "quorate.isRecovery" . }})'
  validations:
  - expression: "!('quorate.io/redlock' in oldObject.metadata.annotations)"
    message: this Lease stores the fencing token of a RedLock
    messageExpression: >-
      'Lease ' + oldObject.metadata.name + ' stores the fencing token of a RedLock: keep it while the lock is in use{{ include "quorate.recoveryHint" . }}'
    reason: Forbidden
  - expression: oldObject.?spec.?holderIdentity.orValue('') == ''
    message: this Lease is a lock that is currently held
    messageExpression: >-
      'Lease ' + oldObject.metadata.name + ' is a lock, which ' + oldObject.spec.holderIdentity +
      ' holds: stop the holder, or release the lock with kubectl quorate lock release{{ include "quorate.recoveryHint" . }}'
    reason: Forbidden
---
{{ include "quorate.policyBinding" (list . "locks") }}
{{- end }}
