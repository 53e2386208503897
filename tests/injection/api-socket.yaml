# The local API on a Unix socket beside the files.
apiVersion: v1
kind: Pod
metadata:
  name: api-socket
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/api: unix
spec:
  containers:
  - {name: web, image: nginx}
---
- op: add
  path: /spec/initContainers/0/env/-
  value: {name: QUORATE_API, value: "unix:/etc/quorate/.api.sock"}
