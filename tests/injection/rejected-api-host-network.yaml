# The loopback address of such a pod is the node's.
apiVersion: v1
kind: Pod
metadata:
  name: rejected-api-host-network
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/api: 127.0.0.1:8082
spec:
  hostNetwork: true
  containers:
  - {name: web, image: nginx}
---
rejected:
- 'quorate.io/api must be unix in a pod with hostNetwork: every process of the node could call a port'
