{{- if and (include "quorate.restarts" .) .Values.policies.operator.enabled }}
# RBAC has no rights for single fields: an operator that may patch workloads could run any image
# under any service account. This policy restricts it to its annotations of the pod template.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "quorate.fullname" . }}-restarts
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [apps], apiVersions: ["*"], operations: [UPDATE], resources: [deployments, statefulsets, daemonsets]}
    - {apiGroups: [argoproj.io], apiVersions: ["*"], operations: [UPDATE], resources: [rollouts]}
  matchConditions:
  - name: by-the-operator
    expression: request.userInfo.username == '{{ include "quorate.operatorUser" . }}'
  variables:
  {{- include "quorate.isSmall" (list "metadata.?annotations" "spec.?template.?metadata.?annotations") | nindent 2 }}
  # Both directions, for fields that are added and fields that are removed.
  - name: pairs
    expression: '[[dyn(object), dyn(oldObject)], [dyn(oldObject), dyn(object)]]'
  # The first new pods of a protected workload wait by minReadySeconds, and are few by a Deployment's strategy.
  - name: isProtected
    expression: >-
      {{ .Values.protection.enabled }} && dyn(object).?spec.?template.?metadata.?annotations[?'quorate.io/stamp'].hasValue()
  validations:
  {{- include "quorate.mustBeSmall" "annotations" | nindent 2 }}
  # The API server itself counts the templates of a DaemonSet in an annotation.
  {{- range $path, $free := dict
    "metadata" "key in ['annotations', 'generation', 'managedFields']"
    "metadata.?annotations" "key == 'deprecated.daemonset.template.generation' || key == 'quorate.io/lowered' && variables.isProtected"
    "spec" "key == 'template' || key in ['minReadySeconds', 'strategy'] && variables.isProtected && request.kind.group == 'apps'"
    "spec.?template" "key == 'metadata'"
    "spec.?template.?metadata" "key == 'annotations'"
    "spec.?template.?metadata.?annotations" "key.startsWith('quorate.io/revision.') || key.startsWith('outputs.quorate.io/') || key == 'quorate.io/stamp' && variables.isProtected" }}
  - expression: >-
      !variables.isSmall || variables.pairs.all(pair, pair[0].?{{ $path }}.orValue({}).all(key, {{ $free }} ||
      pair[0].?{{ $path }}[?key] == pair[1].?{{ $path }}[?key]))
    message: Quorate's operator may only change the annotations quorate.io/revision.CONFIG, outputs.quorate.io/CONFIG and quorate.io/stamp of a pod template, not {{ replace "?" "" $path }}
    reason: Forbidden
  {{- end }}
  - expression: >-
      request.kind.kind != 'Deployment' || {{ include "quorate.protection.onlyPaces" true }}
    message: Quorate's operator may only lower the defaults of a Deployment's strategy, and restore them
    reason: Forbidden
---
{{ include "quorate.policyBinding" (list . "restarts") }}
{{- end }}
