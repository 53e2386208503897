apiVersion: v1
kind: Pod
metadata:
  name: rejected-companion
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/check-container: other
    quorate.io/check-command: sh -c 'true
    quorate.io/notify-command: db -> reload
    quorate.io/gate-command: echo "a -> b
    quorate.io/notify-failure: ignore
    quorate.io/check-writable: /tmp,/etc/quorate/web
    quorate.io/check-memory: 8Mi
spec:
  containers:
  - {name: web, image: nginx}
  - {name: quorate-check, image: nginx}
---
rejected:
- 'quorate.io/notify-command must have configs of quorate.io/config or their files before ->, such as db, web/*.conf'
- 'quorate.io/notify-failure must be reject or retry'
- 'quorate.io/check-container must name a container that gets the files'
- 'quorate.io/check-container needs the names quorate-check and quorate-install: give containers and volumes others'
- 'quorate.io/check-command must be a command on each line, with all quotes closed'
- 'quorate.io/gate-command must be a command on each line, with all quotes closed'
- 'quorate.io/check-writable must be up to 16 different directories such as /tmp,/run, and none of a config or of the system'
- 'quorate.io/check-memory must be at least 32Mi, in Mi or Gi'
