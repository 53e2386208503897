{{- if and .Values.coordination.enabled .Values.rbac.applicationRoles }}
# Bind these to the service accounts of applications, by a RoleBinding in their namespace.
# docs/coordination/README.md explains how far users in one namespace are isolated from each other.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "quorate.fullname" . }}-locks
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
    {{- if .Values.coordination.aggregateToEdit }}
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    {{- end }}
rules:
# A lock is a Lease, which the first claim creates. Users need not delete it.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, list, watch, create, update]
# A RedLock has a Lease in each member.
- apiGroups: [quorate.io]
  resources: [clusterquorums]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "quorate.fullname" . }}-counters
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
    {{- if .Values.coordination.aggregateToEdit }}
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    {{- end }}
rules:
# Users create counters themselves.
- apiGroups: [quorate.io]
  resources: [distributedcounters]
  verbs: [get, list, watch]
# The value is in the status.
- apiGroups: [quorate.io]
  resources: [distributedcounters/status]
  verbs: [get, update]
# Idempotency keys move out of the counter, to buckets that it owns.
- apiGroups: [quorate.io]
  resources: [counterkeybuckets]
  verbs: [get, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "quorate.fullname" . }}-queues
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
    {{- if .Values.coordination.aggregateToEdit }}
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    {{- end }}
rules:
# Users create queues themselves.
- apiGroups: [quorate.io]
  resources: [distributedqueues]
  verbs: [get, list, watch]
# The status assigns sequence numbers.
- apiGroups: [quorate.io]
  resources: [distributedqueues/status]
  verbs: [get, update]
# Sending a message creates a QueueItem.
- apiGroups: [quorate.io]
  resources: [queueitems]
  verbs: [get, list, watch, create]
# Claims and acknowledgements are in the status.
- apiGroups: [quorate.io]
  resources: [queueitems/status]
  verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "quorate.fullname" . }}-registers
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
    {{- if .Values.coordination.aggregateToEdit }}
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    {{- end }}
rules:
# This cluster's part in registers over several clusters. The first client that opens a register
# creates it. Nobody may delete it, since it may contain accepted values.
- apiGroups: [quorate.io]
  resources: [acceptors]
  verbs: [get, list, watch, create, update]
# They name the members, and the bounds of a counter.
- apiGroups: [quorate.io]
  resources: [clusterquorums, distributedcounters]
  verbs: [get]
---
# For the people who create counters and queues.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "quorate.fullname" . }}-coordination-admin
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
    {{- if .Values.coordination.aggregateToEdit }}
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    {{- end }}
rules:
# Their specs limit how much of etcd they fill.
- apiGroups: [quorate.io]
  resources: [distributedcounters, distributedqueues]
  verbs: [get, list, watch, create, update, patch, delete, deletecollection]
{{- end }}
