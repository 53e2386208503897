# The exporter has the user of the hook's program.
apiVersion: v1
kind: Pod
metadata:
  name: rejected-hidden-hook
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/containers: web
    quorate.io/notify-exec: /tools/reload
    quorate.io/tools-volume: tools
spec:
  hostPID: true
  containers:
  - {name: web, image: nginx}
  - {name: exporter, image: exporter, securityContext: {runAsUser: 65532}}
  volumes:
  - {name: tools, configMap: {name: tools}}
---
rejected:
- 'quorate.io/containers hides nothing from a container of the same user in a pod with shareProcessNamespace or hostPID: give the other containers a runAsUser of their own'
