# The mesh's injector has run first. Its proxy starts before the sidecar, and waits for no files.
apiVersion: v1
kind: Pod
metadata:
  name: mesh-first
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/startup: hook
spec:
  initContainers:
  - {name: istio-validation, image: istio}
  - {name: istio-proxy, image: istio, restartPolicy: Always, env: [{name: A, value: b}]}
  containers:
  - {name: web, image: nginx}
---
- op: add
  path: /spec/containers/0/env
  value:
  - {name: QUORATE_STARTED, valueFrom: {fileKeyRef: {volumeName: quorate, path: .started, key: QUORATE_STARTED}}}
- {op: add, path: /spec/containers/0/volumeMounts/0/subPathExpr, value: "$(QUORATE_STARTED)"}
- {op: remove, path: /spec/initContainers/0/startupProbe}
- op: add
  path: /spec/initContainers/0/env/-
  value: {name: QUORATE_STARTED_FILE, value: /etc/quorate/.started}
- op: add
  path: /spec/initContainers/0/lifecycle
  value: {postStart: {exec: {command: [/quorate-sidecar, --await-start]}}}
- {op: add, path: /spec/initContainers/1/env, value: []}
- {op: remove, path: /spec/initContainers/1/volumeMounts/0}
- {op: remove, path: /spec/initContainers/2/volumeMounts/0}
- {op: move, from: /spec/initContainers/0, path: /spec/initContainers/2}
