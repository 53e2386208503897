apiVersion: v1
kind: Pod
metadata:
  name: rejected-root
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/user: ""
spec:
  securityContext: {runAsUser: 0}
  containers:
  - {name: web, image: nginx}
---
rejected:
- 'quorate.io/user must be a UID in a pod with runAsUser 0: the sidecar does not run as root'
