{{- /*
Removes what a canary or a halt has left on protected workloads. By then the operator has lost its rights over them, or is
broken or gone, so a Job does this with rights of its own.

While protection is on, these objects are hooks of the uninstallation. In the upgrade that turns it off, they are ordinary
objects, because a tool that waits for a broken operator never gets to its hooks.

Without a cluster they are left out, because `helm template | kubectl apply` would grant these rights for good.
*/}}
{{- $kinds := without .Values.workloads.kinds "Rollout" | join "," }}
{{- $dueJob := .Values.protection.withdrawalJob }}
{{- if and $kinds (or .Values.protection.enabled $dueJob) .Values.rbac.create (.Capabilities.APIVersions.Has "v1/Pod") }}
{{- $name := printf "%s-withdrawal" (include "quorate.fullname" .) }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  {{- include "quorate.withdrawal.annotations" (list . "0") }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
automountServiceAccountToken: false
{{- if and .Values.networkPolicy.enabled .Values.networkPolicy.egress.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  {{- include "quorate.withdrawal.annotations" (list . "0") }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/instance: {{ .Release.Name }}
      app.kubernetes.io/component: withdrawal
  policyTypes: [Egress]
  {{- include "quorate.egress" .Values.networkPolicy }}
{{- end }}
{{- if .Values.policies.operator.enabled }}
---
# An account that may patch workloads could run any image.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  {{- include "quorate.withdrawal.annotations" (list . "-1") }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [apps], apiVersions: ["*"], operations: [UPDATE], resources: [deployments, statefulsets, daemonsets, deployments/status, statefulsets/status, daemonsets/status]}
    - {apiGroups: [""], apiVersions: ["*"], operations: [DELETE], resources: [pods]}
  matchConditions:
  - name: by-the-withdrawal
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:{{ $name }}'
  variables:
  {{- include "quorate.isSmall" (list "metadata.?annotations" "status.?conditions") | nindent 2 }}
  # Both directions, for fields that are added and fields that are removed.
  - name: pairs
    expression: 'object == null || !variables.isSmall ? [] : [[dyn(object), dyn(oldObject)], [dyn(oldObject), dyn(object)]]'
  validations:
  {{- include "quorate.mustBeSmall" "annotations or conditions" | nindent 2 }}
  - expression: >-
      object == null ? dyn(oldObject).metadata.?labels[?'quorate.io/halted'].hasValue() :
      dyn(oldObject).?spec.?template.?metadata.?annotations[?'quorate.io/stamp'].hasValue() ||
      dyn(oldObject).metadata.?annotations[?'quorate.io/lowered'].hasValue() ||
      variables.isSmall && dyn(oldObject).?status.?conditions.orValue([]).exists(condition,
      condition.type == 'quorate.io/Accepted' || condition.?reason.orValue('') == 'QuorateTrial')
    message: Quorate's withdrawal may only change protected workloads, and delete the pods of a halt
    reason: Forbidden
  - expression: >-
      variables.pairs.all(pair, pair[0].?status.?conditions.orValue([]).all(condition,
      condition.type in ['quorate.io/Accepted', 'Progressing', 'Reconciling', 'Stalled'] || condition in pair[1].?status.?conditions.orValue([])))
    message: Quorate's withdrawal may only change the conditions quorate.io/Accepted, Progressing, Reconciling and Stalled
    reason: Forbidden
  - expression: >-
      request.kind.kind != 'Deployment' || {{ include "quorate.protection.onlyPaces" false }}
    message: Quorate's withdrawal may only restore the defaults of a strategy that a canary has lowered
    reason: Forbidden
  {{- range $path, $free := dict
    "metadata" "key in ['annotations', 'generation', 'managedFields']"
    "metadata.?annotations" "key in ['quorate.io/failed-template', 'quorate.io/lowered']"
    "spec" "key == 'strategy' || key == 'minReadySeconds' && !dyn(object).spec.?minReadySeconds.hasValue()"
    "status" "key == 'conditions'" }}
  - expression: >-
      variables.pairs.all(pair, pair[0].?{{ $path }}.orValue({}).all(key, {{ $free }} ||
      pair[0].?{{ $path }}[?key] == pair[1].?{{ $path }}[?key]))
    message: Quorate's withdrawal may only remove a wait and a verdict, not change {{ replace "?" "" $path }}
    reason: Forbidden
  {{- end }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  {{- include "quorate.withdrawal.annotations" (list . "-1") }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec: {policyName: {{ $name }}, validationActions: [Deny]}
{{- end }}
{{- range $namespace := .Values.operator.namespaces | default (list "") }}
{{- $role := ternary "ClusterRole" "Role" (empty $namespace) }}
{{- with $ }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $role }}
metadata:
  name: {{ $name }}
  {{- with $namespace }}
  namespace: {{ . }}
  {{- end }}
  {{- include "quorate.withdrawal.annotations" (list . "0") }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
rules:
{{- range splitList "," $kinds }}
- {apiGroups: [apps], resources: [{{ lower . }}s], verbs: [get, list, patch]}
- {apiGroups: [apps], resources: [{{ lower . }}s/status], verbs: [patch]}
{{- end }}
- {apiGroups: [""], resources: [pods], verbs: [list, delete]}
- {apiGroups: [events.k8s.io], resources: [events], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $role }}Binding
metadata:
  name: {{ $name }}
  {{- with $namespace }}
  namespace: {{ . }}
  {{- end }}
  {{- include "quorate.withdrawal.annotations" (list . "1") }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: {{ $role }}, name: {{ $name }}}
subjects: [{kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace }}}]
{{- end }}
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $dueJob | default $name }}
  namespace: {{ .Release.Namespace }}
  {{- include "quorate.withdrawal.annotations" (list . "2") }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
    app.kubernetes.io/component: withdrawal
{{ include "quorate.withdrawal.jobSpec" . }}
{{- if and $dueJob .Release.IsUpgrade }}
---
# Helm does not wait for an ordinary Job. This one makes the upgrade succeed only when nothing is left.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  {{- include "quorate.annotations" (list . (dict "helm.sh/hook" "post-upgrade,post-rollback" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded,hook-failed")) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
{{ include "quorate.withdrawal.jobSpec" . }}
{{- end }}
{{- end }}
