# The sidecar inherits the pod's user. A blank line is no mistake, but a missing comma is.
apiVersion: v1
kind: Pod
metadata:
  name: rejected-signal-inherited-user
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web,db
    quorate.io/user: ""
    quorate.io/notify-signal: |
      HUP:nginx

      web/*.conf db -> USR1:nginx
spec:
  shareProcessNamespace: true
  securityContext: {runAsUser: 1000}
  containers:
  - {name: web, image: nginx, securityContext: {runAsUser: 101}}
---
rejected:
- 'quorate.io/notify-signal must have configs of quorate.io/config or their files before ->, such as db, web/*.conf'
- 'quorate.io/notify-signal reaches only processes of the same user, and no container has runAsUser 1000: give the UID of the program as quorate.io/user, and as runAsUser of its container'
