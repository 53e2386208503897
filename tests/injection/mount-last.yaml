# A container that starts before the sidecar gets no mount of a single config.
apiVersion: v1
kind: Pod
metadata:
  name: mount-last
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/order: last
    quorate.io/mount.web: /etc/web
spec:
  initContainers:
  - {name: agent, image: agent, restartPolicy: Always}
  containers:
  - {name: web, image: nginx}
---
- {op: add, path: /spec/initContainers/0/args, value: [--mount=web]}
- op: add
  path: /spec/containers/0/volumeMounts/-
  value: {name: quorate, mountPath: /etc/web, readOnly: true, subPath: .mounts/web}
- {op: move, from: /spec/initContainers/0, path: /spec/initContainers/1}
