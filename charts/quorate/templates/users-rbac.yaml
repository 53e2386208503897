{{- /* The labels add these rights to Kubernetes' own roles view, edit and admin, each of which
       includes the one before. */}}
{{- if .Values.rbac.aggregate }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "quorate.fullname" . }}-view
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
# Neither configs nor reports contain values from Secrets. The messages of queues may.
- apiGroups: [quorate.io]
  resources: [distributedconfigs, configreplicas, distributedcounters, counterkeybuckets, distributedqueues, acceptors, clusterquorums]
  verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "quorate.fullname" . }}-edit
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
rules:
# This includes rollout commands, which are annotations. Only the operator writes the status.
- apiGroups: [quorate.io]
  resources: [distributedconfigs]
  verbs: [create, update, patch, delete, deletecollection]
# Only pods write ConfigReplicas. Users may delete one, and its pod writes it again.
- apiGroups: [quorate.io]
  resources: [configreplicas]
  verbs: [delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "quorate.fullname" . }}-approver
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
# Continues a rollout after a pause step, by an annotation. policies.pauses requires `resume`.
- apiGroups: [quorate.io]
  resources: [distributedconfigs]
  verbs: [get, list, watch, patch, resume]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "quorate.fullname" . }}-eraser
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
# Deletes history that holds an old password. policies.heads requires `erase` beside that `delete`.
- apiGroups: [quorate.io]
  resources: [distributedconfigs]
  verbs: [erase]
{{- end }}
