{{- /*
After an uninstallation, removes what a canary or a halt has left on protected workloads. It runs once the operator is
gone, which would put that back, and so it has rights of its own for that time.

Without a cluster it is left out, because `helm template | kubectl apply` would grant these rights for good.
*/}}
{{- $kinds := include "quorate.protection.kinds" . }}
{{- if and $kinds .Values.rbac.create (.Capabilities.APIVersions.Has "v1/Pod") }}
{{- $name := printf "%s-withdrawal" (include "quorate.fullname" .) }}
{{- $hook := dict "helm.sh/hook" "post-delete" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded,hook-failed" }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  {{- include "quorate.annotations" (list . (merge (dict "helm.sh/hook-weight" "0") $hook)) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
automountServiceAccountToken: false
{{- if .Values.policies.operator.enabled }}
---
# An account that may patch Deployments could run any image. The operator's policies are gone by now.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  {{- include "quorate.annotations" (list . (merge (dict "helm.sh/hook-weight" "-1") $hook)) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [apps], apiVersions: ["*"], operations: [UPDATE], resources: [deployments, deployments/status, statefulsets/status, daemonsets/status]}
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
      variables.isSmall && dyn(oldObject).?status.?conditions.orValue([]).exists(condition, condition.type == 'quorate.io/Accepted')
    message: Quorate's withdrawal may only change protected workloads, and delete the pods of a halt
    reason: Forbidden
  - expression: >-
      variables.pairs.all(pair, pair[0].?status.?conditions.orValue([]).all(condition,
      condition.type in ['quorate.io/Accepted', 'Progressing'] || condition in pair[1].?status.?conditions.orValue([])))
    message: Quorate's withdrawal may only change the conditions quorate.io/Accepted and Progressing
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
  {{- include "quorate.annotations" (list . (merge (dict "helm.sh/hook-weight" "-1") $hook)) }}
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
  {{- include "quorate.annotations" (list . (merge (dict "helm.sh/hook-weight" "0") $hook)) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
rules:
{{- range splitList "," $kinds }}
- {apiGroups: [apps], resources: [{{ lower . }}s], verbs: [get, list{{ if eq . "Deployment" }}, patch{{ end }}]}
- {apiGroups: [apps], resources: [{{ lower . }}s/status], verbs: [patch]}
{{- end }}
- {apiGroups: [""], resources: [pods], verbs: [list, delete]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $role }}Binding
metadata:
  name: {{ $name }}
  {{- with $namespace }}
  namespace: {{ . }}
  {{- end }}
  {{- include "quorate.annotations" (list . (merge (dict "helm.sh/hook-weight" "1") $hook)) }}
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
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  {{- include "quorate.annotations" (list . (merge (dict "helm.sh/hook-weight" "2") $hook)) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  backoffLimit: 2
  activeDeadlineSeconds: 180
  template:
    metadata:
      labels:
        {{- include "quorate.labels" . | nindent 8 }}
        app.kubernetes.io/component: withdrawal
    spec:
      restartPolicy: Never
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: true
      enableServiceLinks: false
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" }}
      {{- with get $.Values $field }}
      {{ $field }}:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
      containers:
      - name: withdrawal
        image: {{ include "quorate.image" (list . .Values.image) }}
        imagePullPolicy: {{ include "quorate.pullPolicy" (list . .Values.image) }}
        args:
        - --withdraw
        - --workload-kinds={{ $kinds }}
        {{- range .Values.operator.namespaces }}
        - --namespace={{ . }}
        {{- end }}
        terminationMessagePolicy: FallbackToLogsOnError
        securityContext:
          {{- toYaml .Values.securityContext | nindent 10 }}
        resources:
          {{- toYaml .Values.resources | nindent 10 }}
{{- end }}
