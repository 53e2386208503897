{{- /* A Role in each of operator.namespaces, so that installing it needs no rights elsewhere, or
       else a ClusterRole. */}}
{{- if .Values.rbac.create }}
{{- $subject := printf "{kind: ServiceAccount, name: %s, namespace: %s}" (include "quorate.serviceAccount" .) .Release.Namespace }}
# Leader election, in the operator's own namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "quorate.operator" . }}-election
  namespace: {{ .Release.Namespace }}
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
rules:
# RBAC cannot restrict `create` to a name.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [{{ include "quorate.operator" . }}]
  verbs: [get, list, watch, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "quorate.operator" . }}-election
  namespace: {{ .Release.Namespace }}
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ include "quorate.operator" . }}-election}
subjects: [{{ $subject }}]
{{- range $namespace := .Values.operator.namespaces }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "quorate.operator" $ }}
  namespace: {{ $namespace }}
  {{- include "quorate.annotations" (list $) }}
  labels:
    {{- include "quorate.labels" $ | nindent 4 }}
rules:
{{ include "quorate.operatorRules" $ }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "quorate.operator" $ }}
  namespace: {{ $namespace }}
  {{- include "quorate.annotations" (list $) }}
  labels:
    {{- include "quorate.labels" $ | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ include "quorate.operator" $ }}}
subjects: [{{ $subject }}]
{{- else }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "quorate.operator" . }}
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
rules:
{{ include "quorate.operatorRules" . }}
{{- if .Values.coordination.enabled }}
# Checks that a node is Ready before its report that a lock's holder has ended is trusted. With
# operator.namespaces, this right is missing, and such locks expire instead.
- apiGroups: [""]
  resources: [nodes]
  verbs: [get]
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ include "quorate.operator" . }}
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ include "quorate.operator" . }}}
subjects: [{{ $subject }}]
{{- end }}
{{- end }}
