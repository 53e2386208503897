apiVersion: v1
kind: Pod
metadata:
  name: rejected-hidden-user
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/containers: web
spec:
  shareProcessNamespace: true
  containers:
  - {name: web, image: nginx}
  - {name: exporter, image: exporter}
---
rejected:
- 'quorate.io/containers hides nothing from a container of the same user in a pod with shareProcessNamespace or hostPID: give the other containers a runAsUser of their own'
