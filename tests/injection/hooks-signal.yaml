# The sidecar runs as the signalled program's user.
apiVersion: v1
kind: Pod
metadata:
  name: hooks-signal
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/notify-signal: SIGHUP:nginx
    quorate.io/user: "101"
spec:
  shareProcessNamespace: true
  containers:
  - name: web
    image: nginx
    securityContext: {runAsUser: 101}
  - {name: log, image: busybox}
---
- op: add
  path: /spec/initContainers/0/env/-
  value: {name: QUORATE_NOTIFY_SIGNAL, value: "SIGHUP:nginx"}
- {op: replace, path: /spec/initContainers/0/securityContext/runAsUser, value: 101}
