# The kernel limits the path of a socket.
apiVersion: v1
kind: Pod
metadata:
  name: rejected-api-long-path
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/api: unix
    quorate.io/path: /aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
spec:
  containers:
  - {name: web, image: nginx}
---
rejected:
- 'quorate.io/api as a socket needs a quorate.io/path of at most 90 characters'
