apiVersion: v1
kind: Pod
metadata:
  name: rejected-env-file
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/order: last
spec:
  initContainers:
  - name: early
    image: nginx
    env:
    - name: EARLY
      valueFrom: {fileKeyRef: {volumeName: quorate, path: web/db.env, key: HOST}}
  containers:
  - name: web
    image: nginx
    env:
    - name: WEB
      valueFrom: {fileKeyRef: {volumeName: quorate, path: db.env, key: HOST}}
  volumes:
  - {name: quorate}
---
rejected:
- 'the variable EARLY is read before the sidecar starts: set quorate.io/order: first'
- 'the fileKeyRef of the variable WEB needs a path that begins with a config of quorate.io/config, such as web/app.env'
