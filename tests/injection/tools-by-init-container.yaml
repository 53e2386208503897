# An init container before the sidecar copies the tools.
apiVersion: v1
kind: Pod
metadata:
  name: tools-by-init-container
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/check-exec: /tools/check
    quorate.io/tools-volume: tools
    quorate.io/order: last
spec:
  initContainers:
  - {name: tools, image: tools, volumeMounts: [{name: tools, mountPath: /out}]}
  containers:
  - {name: web, image: nginx}
  volumes:
  - {name: tools, emptyDir: {}}
---
- {op: move, from: /spec/initContainers/0, path: /spec/initContainers/1}
- {op: remove, path: /spec/initContainers/0/volumeMounts/0}
- op: add
  path: /spec/initContainers/1/env/-
  value: {name: QUORATE_CHECK_EXEC, value: /tools/check}
- op: add
  path: /spec/initContainers/1/volumeMounts/-
  value: {name: tools, mountPath: /tools, readOnly: true}
