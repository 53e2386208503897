# The pod's containers use the sidecar's local API.
apiVersion: v1
kind: Pod
metadata:
  name: api
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/api: 127.0.0.1:8082
spec:
  containers:
  - {name: web, image: nginx}
---
- {op: add, path: /spec/initContainers/0/env/-, value: {name: QUORATE_API, value: "127.0.0.1:8082"}}
