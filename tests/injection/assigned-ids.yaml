# The platform assigns user and group. The pod may also run on Linux.
apiVersion: v1
kind: Pod
metadata:
  name: assigned-ids
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/user: ""
    quorate.io/group: ""
    quorate.io/notify-signal: HUP:nginx
spec:
  shareProcessNamespace: true
  affinity:
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        nodeSelectorTerms:
        - matchExpressions: [{key: kubernetes.io/os, operator: In, values: [windows]}]
        - matchExpressions: [{key: kubernetes.io/os, operator: In, values: [linux]}]
  containers:
  - {name: web, image: nginx}
---
- {op: remove, path: /spec/securityContext}
- op: add
  path: /spec/initContainers/0/env/-
  value: {name: QUORATE_NOTIFY_SIGNAL, value: "HUP:nginx"}
- {op: remove, path: /spec/initContainers/0/securityContext/runAsGroup}
- {op: remove, path: /spec/initContainers/0/securityContext/runAsUser}
