{{- if and (include "quorate.protection.kinds" .) .Values.policies.operator.enabled }}
# An operator that may write the status of workloads could make any release seem complete, or failed.
# This policy restricts it to the conditions of protected workloads.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "quorate.fullname" . }}-verdicts
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [apps], apiVersions: ["*"], operations: [UPDATE], resources: [deployments/status, statefulsets/status, daemonsets/status]}
  matchConditions:
  - name: by-the-operator
    expression: request.userInfo.username == '{{ include "quorate.operatorUser" . }}'
  variables:
  {{- include "quorate.isSmall" (list "metadata.?annotations" "status.?conditions") | nindent 2 }}
  # Both directions, for fields that are added and fields that are removed.
  - name: pairs
    expression: '[[dyn(object), dyn(oldObject)], [dyn(oldObject), dyn(object)]]'
  validations:
  {{- include "quorate.mustBeSmall" "annotations or conditions" | nindent 2 }}
  # The verdict of a workload whose stamp is gone may still be removed. In a namespace with the
  # label, a workload may be waiting for its first stamp.
  - expression: >-
      !variables.isSmall || dyn(oldObject).?spec.?template.?metadata.?annotations[?'quorate.io/stamp'].hasValue() ||
      dyn(namespaceObject).metadata.?labels[?'quorate.io/protect'].orValue('') in ['true', 'releases'] ||
      dyn(oldObject).?status.?conditions.orValue([]).exists(condition,
      condition.type == 'quorate.io/Accepted' || condition.?reason.orValue('') == 'QuorateTrial')
    message: Quorate's operator may only write the status of a protected workload
    reason: Forbidden
  - expression: >-
      !variables.isSmall || variables.pairs.all(pair, pair[0].?status.?conditions.orValue([]).all(condition,
      condition.type in ['quorate.io/Accepted', 'Progressing', 'Reconciling', 'Stalled'] || condition in pair[1].?status.?conditions.orValue([])))
    message: Quorate's operator may only change the conditions quorate.io/Accepted, Progressing, Reconciling and Stalled of a workload
    reason: Forbidden
  # Advancing currentRevision ends a loop in which a StatefulSet makes and deletes the same outdated pod.
  {{- range $path, $free := dict
    "metadata" "key in ['annotations', 'managedFields']"
    "metadata.?annotations" "key == 'quorate.io/failed-template'"
    "status" "key == 'conditions' || key == 'currentRevision' && dyn(object).status.?currentRevision == dyn(oldObject).status.?updateRevision" }}
  - expression: >-
      !variables.isSmall || variables.pairs.all(pair, pair[0].?{{ $path }}.orValue({}).all(key, {{ $free }} ||
      pair[0].?{{ $path }}[?key] == pair[1].?{{ $path }}[?key]))
    message: Quorate's operator may only change its verdict in the status of a workload, not {{ replace "?" "" $path }}
    reason: Forbidden
  {{- end }}
---
{{ include "quorate.policyBinding" (list . "verdicts") }}
{{- end }}
