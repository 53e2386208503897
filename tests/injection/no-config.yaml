# A pod that wants only the local API.
apiVersion: v1
kind: Pod
metadata:
  name: no-config
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/api: 127.0.0.1:8082
spec:
  containers:
  - {name: web, image: nginx}
---
- {op: replace, path: /spec/initContainers/0/env/4/value, value: ""}
- {op: add, path: /spec/initContainers/0/env/-, value: {name: QUORATE_API, value: "127.0.0.1:8082"}}
