# Hooks run programs from a volume of the pod.
apiVersion: v1
kind: Pod
metadata:
  name: hooks-exec
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/check-exec: /tools/check --strict $(POD_NAME)
    quorate.io/notify-exec: /tools/bin/reload
    quorate.io/tools-volume: tools
spec:
  containers:
  - {name: web, image: nginx}
  volumes:
  - name: tools
    image: {reference: "shop/tools:1", pullPolicy: IfNotPresent}
---
- op: add
  path: /spec/initContainers/0/env/-
  value: {name: QUORATE_CHECK_EXEC, value: "/tools/check --strict $(POD_NAME)"}
- op: add
  path: /spec/initContainers/0/env/-
  value: {name: QUORATE_NOTIFY_EXEC, value: /tools/bin/reload}
- op: add
  path: /spec/initContainers/0/volumeMounts/-
  value: {name: tools, mountPath: /tools, readOnly: true}
