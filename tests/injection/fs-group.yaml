# The pod's own group is kept, and the sidecar writes with it.
apiVersion: v1
kind: Pod
metadata:
  name: fs-group
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
spec:
  securityContext: {fsGroup: 2000, runAsUser: 1000}
  containers:
  - {name: web, image: nginx}
---
- {op: replace, path: /spec/initContainers/0/securityContext/runAsGroup, value: 2000}
