apiVersion: v1
kind: Pod
metadata:
  name: rejected-companion-idle
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/check-container: web
spec:
  containers:
  - {name: web, image: nginx}
---
rejected:
- 'quorate.io/check-container needs quorate.io/check-command, notify-command, notify-signal or gate-command'
