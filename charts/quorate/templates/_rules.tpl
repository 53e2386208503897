{{/* The operator's rights in the namespaces that it serves, with the reason for each rule. */}}
{{- define "quorate.operatorRules" -}}
# Watches configs, and the reports of their pods.
- apiGroups: [quorate.io]
  resources: [distributedconfigs, configreplicas]
  verbs: [list, watch]
# Deletes the reports on a deleted config, which its pods may no longer write.
- apiGroups: [quorate.io]
  resources: [configreplicas]
  verbs: [delete]
# Reads a config with a consistent read when its watch may lag.
- apiGroups: [quorate.io]
  resources: [distributedconfigs]
  verbs: [get]
# Writes the status of configs, but not their spec.
- apiGroups: [quorate.io]
  resources: [distributedconfigs/status]
  verbs: [update]
# Layers may refer to any ConfigMap. They are watched by metadata, and fetched if a config refers to
# them.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get, list, watch]
# Layers may refer to any Secret. Heads, candidates and the log are Secrets too: the operator
# creates and updates them (patch: the annotations of a head), and deletes old log entries and
# unused candidates. RBAC cannot restrict a prefix of names, so policies.operator restricts the
# writes, and operator.namespaces the namespaces.
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, list, watch, create, update, patch, delete]
# Watches the pods of a protected workload while it judges them, and pending pods with a sidecar.
# Lists the pods of spec.selector when a decision needs them. In namespaces where pods hold locks,
# pods are watched, so that a lock is released as soon as kubelet reports the end of its holder.
- apiGroups: [""]
  resources: [pods]
  verbs: [get, list, watch]
# Sees whether Jobs fail with a change. Sees the migrations of a release, so that no pod of a
# protected workload restarts into half of it.
- apiGroups: [batch]
  resources: [jobs]
  verbs: [list]
{{- if .Values.coordination.enabled }}
# Locks are Leases. Releases the claims of processes that have ended, and deletes idle locks.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, list, watch, update, delete]
# Annotates counters and queues: with their uid, by which a restored one is recognised, and so that
# no deploy tool prunes a used one.
- apiGroups: [quorate.io]
  resources: [distributedcounters, distributedqueues]
  verbs: [get, list, watch, patch]
# Records that a counter's name has been used, so that a successor repeats no number.
- apiGroups: [quorate.io]
  resources: [counterkeybuckets]
  verbs: [get, create, update]
# Cleans up queues.
- apiGroups: [quorate.io]
  resources: [distributedqueues, queueitems]
  verbs: [get, list, watch]
# Deletes acknowledged messages when they expire.
- apiGroups: [quorate.io]
  resources: [queueitems]
  verbs: [delete]
# Writes the number of messages to the status of queues, and makes expired messages ready again.
- apiGroups: [quorate.io]
  resources: [distributedqueues/status, queueitems/status]
  verbs: [update]
{{- end }}
{{- if .Values.clusterQuorums.enabled }}
# (spec.agreement) This cluster's part in decisions of several clusters, which is never deleted. The
# verb `decide` is Quorate's own. The policies require it for writing the acceptor of a config.
- apiGroups: [quorate.io]
  resources: [acceptors]
  verbs: [get, list, watch, create, update, decide]
# Reads the member clusters, and checks their health.
- apiGroups: [quorate.io]
  resources: [clusterquorums]
  verbs: [get, list]
# Writes their health to the status.
- apiGroups: [quorate.io]
  resources: [clusterquorums/status]
  verbs: [update]
{{- if not .Values.operator.namespaces }}
# Identifies a cluster by the uid of kube-system, so that no cluster is a member twice. With
# operator.namespaces, grant this right yourself: docs/coordination/multi-cluster.md.
- apiGroups: [""]
  resources: [namespaces]
  resourceNames: [kube-system]
  verbs: [get]
{{- end }}
{{- end }}
{{- if .Values.volumeRefresh.enabled }}
# (volumeRefresh.enabled) kubelet updates a pod's volumes at once when an annotation of the pod
# changes. A policy restricts the patch to this annotation.
- apiGroups: [""]
  resources: [pods]
  verbs: [patch]
{{- end }}
{{- if .Values.outputs.enabled }}
# (outputs.enabled) Writes spec.outputs. A policy restricts this to objects that a config owns.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [create, update, delete]
{{- end }}
{{- if include "quorate.restarts" . }}
{{- range .Values.workloads.kinds }}
# (workloads.enabled, protection.enabled) Restarts them. A policy restricts the patch to Quorate's
# annotations of the pod template, to minReadySeconds, and to the defaults of a strategy.
- apiGroups: [{{ eq . "Rollout" | ternary "argoproj.io" "apps" }}]
  resources: [{{ lower . }}s]
  verbs: [get, list, watch, patch]
{{- end }}
# Keeps the revisions that earlier pod templates pin.
- apiGroups: [apps]
  resources: [replicasets, controllerrevisions]
  verbs: [list, watch]
# Has the pod replaced at which a StatefulSet is stuck. A policy restricts this to unready pods of
# protected workloads and pinned StatefulSets.
- apiGroups: [""]
  resources: [pods]
  verbs: [delete]
# Has a pod replaced that stays broken after a rollback, within its disruption budget.
- apiGroups: [""]
  resources: [pods/eviction]
  verbs: [create]
# Compares the logs of new and old pods. Keeps the end of a failed pod's log in a Secret, because a
# rollback deletes that pod.
- apiGroups: [""]
  resources: [pods/log]
  verbs: [get]
{{- end }}
{{- if .Values.protection.enabled }}
# (protection.enabled) Reads the stored template of a new pod, which says what is copied for it.
- apiGroups: [apps]
  resources: [replicasets, controllerrevisions]
  verbs: [get]
# Makes the copies, and deletes old ones before they fill a quota. A policy restricts this to
# immutable objects that a version of a template owns.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [create, delete]
# Sees how much room is left for copies and history.
- apiGroups: [""]
  resources: [resourcequotas]
  verbs: [list]
# Makes and fills the config that an annotation stands for. A policy restricts this to such configs.
- apiGroups: [quorate.io]
  resources: [distributedconfigs]
  verbs: [create, patch, delete]
{{- range include "quorate.protection.kinds" . | splitList "," | compact }}
# Shows its verdict on them. A policy restricts this to the conditions of protected workloads.
- apiGroups: [apps]
  resources: [{{ lower . }}s/status]
  verbs: [get, patch]
{{- end }}
# Names the CronJobs that still read a source whose change was rejected.
- apiGroups: [batch]
  resources: [cronjobs]
  verbs: [list]
# Reads the label that protects the workloads of a namespace.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get{{ if not .Values.operator.namespaces }}, list, watch{{ end }}]
{{- end }}
{{- if eq (include "quorate.injection.mode" .) "webhook" }}
# (injection.mode webhook) Only events tell of the pods that were refused while the webhook did not
# answer.
- apiGroups: [""]
  resources: [events]
  verbs: [list, watch]
# Their controller says whether they are still missing.
- apiGroups: [apps]
  resources: [replicasets, statefulsets, daemonsets]
  verbs: [get]
{{- end }}
# Emits events.
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create]
{{- if .Values.rbac.podAccess }}
# (rbac.podAccess) Manages a Role and a RoleBinding for spec.access. They grant access to the
# config's head and candidate, by name, and to ConfigReplicas. Without `escalate` and `bind`, the
# operator can grant only rights that it has itself.
- apiGroups: [rbac.authorization.k8s.io]
  resources: [roles, rolebindings]
  verbs: [get, list, watch, create, update, delete]
# Pods write ConfigReplicas, not the operator. But it can grant this right only if it has it.
- apiGroups: [quorate.io]
  resources: [configreplicas]
  verbs: [get, create, update]
{{- end }}
{{- end }}
