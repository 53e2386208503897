# The local API cannot use the port of the probes.
apiVersion: v1
kind: Pod
metadata:
  name: rejected-api-port
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/api: 127.0.0.1:8281
spec:
  containers:
  - {name: web, image: nginx}
---
rejected:
- 'quorate.io/api must be unix, or 127.0.0.1 and a port from 1024 to 65535 other than quorate.io/port, such as 127.0.0.1:8082'
