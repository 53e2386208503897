apiVersion: v1
kind: Pod
metadata:
  name: rejected-hook-seconds-long
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/hook-seconds: "3601"
spec:
  containers:
  - {name: web, image: nginx}
---
rejected:
- 'quorate.io/hook-timeout must be 1s to 1h, such as 90s or 5m'
