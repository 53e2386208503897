{{- if and .Values.clusterQuorums.enabled .Values.rbac.applicationRoles }}
# For the other members of a ClusterQuorum. Bind it to the user of their kubeconfig, in each
# namespace with shared configs or registers. Everybody who has it in one member can determine
# what all of them decide, so no other role includes it.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "quorate.fullname" . }}-members
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
rules:
# This cluster's part in decisions. The verb `decide` is Quorate's own: it allows writing the
# acceptor of a config.
- apiGroups: [quorate.io]
  resources: [acceptors]
  verbs: [get, list, watch, create, update, decide]
# The content that the members decide on. It is stored here before the decision, and read by members
# that were away.
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, create]
---
# For the same users, in kube-system, whose Secrets they must not read.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "quorate.fullname" . }}-cluster-identity
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
rules:
# Identifies this cluster.
- apiGroups: [""]
  resources: [namespaces]
  resourceNames: [kube-system]
  verbs: [get]
---
# For the people who choose the members.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "quorate.fullname" . }}-clusterquorums
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
rules:
# The members receive the content of configs.
- apiGroups: [quorate.io]
  resources: [clusterquorums, clustersets]
  verbs: [get, list, watch, create, update, patch, delete]
# A policy requires `decide` for writing a ClusterQuorum. A change of members writes acceptors.
- apiGroups: [quorate.io]
  resources: [acceptors]
  verbs: [get, list, watch, create, update, decide]
{{- end }}
