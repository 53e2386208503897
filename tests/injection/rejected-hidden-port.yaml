apiVersion: v1
kind: Pod
metadata:
  name: rejected-hidden-port
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/containers: web
    quorate.io/api: 127.0.0.1:8082
spec:
  containers:
  - {name: web, image: nginx}
  - {name: exporter, image: exporter}
---
rejected:
- 'quorate.io/containers needs quorate.io/api to be unix: every container could read the files from a port'
