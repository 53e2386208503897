# The deprecated annotation is read as its successor, so only the pin is wrong.
apiVersion: v1
kind: Pod
metadata:
  name: rejected-hook-seconds
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/hook-seconds: "45"
    quorate.io/revision.web: latest
spec:
  containers:
  - {name: web, image: nginx}
---
rejected:
- 'quorate.io/revision.web must be a revision such as 7'
