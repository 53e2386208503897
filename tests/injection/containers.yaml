# Only the named containers get mounts.
apiVersion: v1
kind: Pod
metadata:
  name: containers
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web,db
    quorate.io/containers: web, migrate
    quorate.io/mount.web: /etc/nginx/conf.d
    quorate.io/mount.db: /etc/db
spec:
  automountServiceAccountToken: false
  initContainers:
  - {name: agent, image: agent, restartPolicy: Always}
  - {name: migrate, image: migrate}
  containers:
  - {name: web, image: nginx}
  - {name: exporter, image: exporter}
---
- {op: add, path: /spec/initContainers/0/args, value: [--mount=db, --mount=web]}
- op: add
  path: /spec/containers/0/volumeMounts/-
  value: {name: quorate, mountPath: /etc/db, readOnly: true, subPath: .mounts/db}
- op: add
  path: /spec/containers/0/volumeMounts/-
  value: {name: quorate, mountPath: /etc/nginx/conf.d, readOnly: true, subPath: .mounts/web}
- {op: remove, path: /spec/containers/1/volumeMounts}
- {op: replace, path: /spec/initContainers/0/env/4/value, value: "web,db"}
- {op: remove, path: /spec/initContainers/1/volumeMounts}
- op: add
  path: /spec/initContainers/2/volumeMounts/-
  value: {name: quorate, mountPath: /etc/db, readOnly: true, subPath: .mounts/db}
- op: add
  path: /spec/initContainers/2/volumeMounts/-
  value: {name: quorate, mountPath: /etc/nginx/conf.d, readOnly: true, subPath: .mounts/web}
