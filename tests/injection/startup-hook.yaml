# All containers wait by a variable, also those without the files.
apiVersion: v1
kind: Pod
metadata:
  name: startup-hook
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/containers: web
    quorate.io/startup: hook
spec:
  containers:
  - {name: web, image: nginx, env: [{name: A, value: b}]}
  initContainers:
  - {name: setup, image: busybox}
  automountServiceAccountToken: false
---
- op: add
  path: /spec/containers/0/env/0
  value:
    name: QUORATE_STARTED
    valueFrom: {fileKeyRef: {volumeName: quorate, path: .started, key: QUORATE_STARTED}}
- {op: add, path: /spec/containers/0/volumeMounts/0/subPathExpr, value: "$(QUORATE_STARTED)"}
- {op: remove, path: /spec/initContainers/0/startupProbe}
- op: add
  path: /spec/initContainers/0/env/-
  value: {name: QUORATE_STARTED_FILE, value: /etc/quorate/.started}
- op: add
  path: /spec/initContainers/0/lifecycle
  value: {postStart: {exec: {command: [/quorate-sidecar, --await-start]}}}
- {op: remove, path: /spec/initContainers/1/volumeMounts}
- op: add
  path: /spec/initContainers/1/env
  value:
  - {name: QUORATE_STARTED, valueFrom: {fileKeyRef: {volumeName: quorate, path: .started, key: QUORATE_STARTED}}}
