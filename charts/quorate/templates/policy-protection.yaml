{{- if and (include "quorate.restarts" .) .Values.policies.operator.enabled }}
# An operator that may create configs could publish any Secret to any pod, and one that may delete
# pods could stop any service. This policy restricts it to what protection and restarts need.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "quorate.fullname" . }}-protection
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [quorate.io], apiVersions: ["*"], operations: [CREATE, DELETE], resources: [distributedconfigs]}
    - {apiGroups: [""], apiVersions: ["*"], operations: [DELETE], resources: [pods]}
  matchConditions:
  - name: by-the-operator
    expression: request.userInfo.username == '{{ include "quorate.operatorUser" . }}'
  variables:
  {{- include "quorate.isSmall" (list "metadata.?ownerReferences" "metadata.?annotations" "status.?conditions") | nindent 2 }}
  - name: subject
    expression: 'object == null ? dyn(oldObject) : dyn(object)'
  - name: isPod
    expression: request.resource.resource == 'pods'
  - name: owners
    expression: variables.subject.metadata.?ownerReferences.orValue([])
  - name: annotations
    expression: variables.subject.metadata.?annotations.orValue({})
  validations:
  {{- include "quorate.mustBeSmall" "owners, annotations or conditions" | nindent 2 }}
  - expression: >-
      !variables.isSmall || variables.isPod || has(variables.subject.spec.workload) &&
      variables.owners.exists(owner, owner.apiVersion == 'apps/v1' && owner.kind == variables.subject.spec.workload.kind && owner.name == variables.subject.spec.workload.name) &&
      (object == null || variables.subject.spec.all(key, key in ['workload', 'revisionHistoryLimit']))
    message: Quorate's operator may only create and delete configs that have nothing but spec.workload, and belong to that workload
    reason: Forbidden
  - expression: >-
      !variables.isSmall || !variables.isPod || !variables.subject.?status.?conditions.orValue([]).exists(condition, condition.type == 'Ready' && condition.status == 'True') &&
      ({{ .Values.protection.enabled }} && 'quorate.io/stamp' in variables.annotations ||
      variables.owners.exists(owner, owner.kind == 'StatefulSet') && variables.annotations.exists(key, key.startsWith('quorate.io/revision.')))
    message: Quorate's operator may only delete pods that are not ready, of a protected workload or a pinned StatefulSet
    reason: Forbidden
---
{{ include "quorate.policyBinding" (list . "protection") }}
{{- end }}
