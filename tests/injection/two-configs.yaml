# Spaces around names are ignored.
apiVersion: v1
kind: Pod
metadata:
  name: two-configs
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: " web , db.eu "
spec:
  containers:
  - {name: web, image: nginx}
---
- {op: replace, path: /spec/initContainers/0/env/4/value, value: "web,db.eu"}
