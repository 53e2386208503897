apiVersion: v1
kind: Pod
metadata:
  name: rejected-https
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/notify-http: https://admin:made-up@localhost:9090/-/reload
    quorate.io/check-http: https://checker.shop
spec:
  containers:
  - {name: web, image: nginx}
---
rejected:
- 'quorate.io/check-http calls another host by https: name a volume with its ca.crt in quorate.io/check-credentials'
- 'quorate.io/notify-http must not contain credentials: put username and password into a Secret, and name its volume in quorate.io/notify-credentials'
