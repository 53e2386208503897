# A stored pod template may have the old name of quorate.io/hook-timeout.
apiVersion: v1
kind: Pod
metadata:
  name: hook-seconds
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/hook-seconds: "45"
spec:
  containers:
  - {name: web, image: nginx}
---
- {op: add, path: /spec/initContainers/0/env/-, value: {name: QUORATE_HOOK_TIMEOUT, value: "45s"}}
