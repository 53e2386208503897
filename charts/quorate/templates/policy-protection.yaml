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
    - {apiGroups: [quorate.io], apiVersions: ["*"], operations: [CREATE, UPDATE, DELETE], resources: [distributedconfigs]}
    - {apiGroups: [""], apiVersions: ["*"], operations: [DELETE], resources: [pods]}
  matchConditions:
  - name: by-the-operator
    expression: request.userInfo.username == '{{ include "quorate.operatorUser" . }}'
  variables:
  {{- include "quorate.isSmall" (list "metadata.?ownerReferences" "metadata.?annotations" "status.?conditions") | nindent 2 }}
  - name: subject
    expression: 'object == null ? dyn(oldObject) : dyn(object)'
  - name: old
    expression: 'oldObject == null ? dyn({}) : dyn(oldObject)'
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
      (object == null || variables.subject.spec.all(key, key in ['workload', 'revisionHistoryLimit', 'restart', 'rollout'] || variables.old.?spec[?key] == variables.subject.spec[?key]))
    message: Quorate's operator may only write configs that belong to their spec.workload, and only what its annotations can set
    reason: Forbidden
  - expression: >-
      variables.isPod || object == null || variables.subject.spec.?rollout.?gates.orValue([]).all(gate, gate in variables.old.?spec.?rollout.?gates.orValue([]) ||
      has(gate.http) && !has(gate.http.url) && !has(gate.secretRef) && !has(gate.caRef))
    message: Quorate's operator may only add a gate that asks the workload's own pods, without credentials
    reason: Forbidden
  # A config that has lost its owner is that of a workload which was deleted without its dependents.
  - expression: >-
      variables.isPod || request.operation != 'UPDATE' || has(variables.old.spec.workload) && has(variables.subject.spec.workload) &&
      ['kind', 'name'].all(key, variables.old.spec.workload[key] == variables.subject.spec.workload[key]) &&
      variables.old.metadata.name.startsWith(variables.old.spec.workload.kind.lowerAscii() + '-') &&
      variables.old.spec.all(key, key in ['restart', 'rollout'] || variables.subject.spec[?key].hasValue())
    message: Quorate's operator may only change the config that an annotation stands for, and not its workload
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
