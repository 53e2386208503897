# The rights of sidecars for the local API, in addition to rbac-sidecar.yaml. Remove the parts that
# you do not use. Apply it to the pods' namespace. The pods run as service account web.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: quorate-local-api
rules:
# Locks. resourceNames can restrict all verbs but create to some locks.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, list, watch, create, update]
# Counters. Create the DistributedCounters yourself.
- apiGroups: [quorate.io]
  resources: [distributedcounters]
  verbs: [get, watch]
- apiGroups: [quorate.io]
  resources: [distributedcounters/status]
  verbs: [update]
- apiGroups: [quorate.io]
  resources: [counterkeybuckets]
  verbs: [get, create, update]
# Queues and their messages. Create the DistributedQueues yourself.
- apiGroups: [quorate.io]
  resources: [distributedqueues]
  verbs: [get]
- apiGroups: [quorate.io]
  resources: [queueitems]
  verbs: [get, list, watch, create]
- apiGroups: [quorate.io]
  resources: [distributedqueues/status, queueitems/status]
  verbs: [update]
# Locks and counters of a ClusterQuorum. The pods must also be allowed to get its kubeconfigs.
- apiGroups: [quorate.io]
  resources: [clusterquorums]
  verbs: [get]
- apiGroups: [quorate.io]
  resources: [acceptors]
  verbs: [get, list, watch, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: quorate-local-api
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: quorate-local-api
subjects:
- kind: ServiceAccount
  name: web
