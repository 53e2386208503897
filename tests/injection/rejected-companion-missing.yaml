apiVersion: v1
kind: Pod
metadata:
  name: rejected-companion-missing
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/check-command: nginx -t
    quorate.io/notify-signal: HUP:nginx
    quorate.io/user: "0"
spec:
  shareProcessNamespace: true
  containers:
  - {name: web, image: nginx}
---
rejected:
- 'quorate.io/notify-signal reaches a program of root from its own image: name its container in quorate.io/check-container, and remove quorate.io/user'
- 'quorate.io/check-command needs quorate.io/check-container, which names the container with the image'
- 'quorate.io/user must be a UID other than 0, or empty to leave it to the platform'
