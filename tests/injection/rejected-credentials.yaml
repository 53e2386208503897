apiVersion: v1
kind: Pod
metadata:
  name: rejected-credentials
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/notify-http: http://other.shop/reload
    quorate.io/notify-credentials: reload
    quorate.io/check-credentials: reload
spec:
  containers:
  - {name: web, image: nginx}
  volumes:
  - {name: reload, secret: {secretName: reload}}
---
rejected:
- 'quorate.io/check-credentials needs quorate.io/check-http'
- 'quorate.io/notify-http would send credentials to another host unencrypted: use https'
