apiVersion: v1
kind: Pod
metadata:
  name: rejected-pin
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/revision.web: latest
spec:
  containers:
  - {name: web, image: nginx}
---
rejected:
- 'quorate.io/revision.web must be a revision such as 7'
