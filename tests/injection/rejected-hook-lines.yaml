apiVersion: v1
kind: Pod
metadata:
  name: rejected-hook-lines
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/notify-http: wbe -> http://localhost/reload
    quorate.io/notify-credentials: reload
    quorate.io/notify-signal: |
      web/[ab].conf -> HUP:nginx
      HUP:nginx,USR2:php-fpm
spec:
  containers:
  - {name: web, image: nginx}
---
rejected:
- 'quorate.io/notify-credentials names no volume of the pod'
- 'quorate.io/notify-http must have configs of quorate.io/config or their files before ->, such as db, web/*.conf'
- 'quorate.io/notify-signal must have configs of quorate.io/config or their files before ->, such as db, web/*.conf'
- 'quorate.io/notify-signal must be a signal and a program such as HUP:nginx, one on each line'
