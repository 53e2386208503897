# The application gets no token, but the sidecar has its own.
apiVersion: v1
kind: Pod
metadata:
  name: no-token
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
spec:
  automountServiceAccountToken: false
  hostNetwork: true
  containers:
  - {name: web, image: nginx}
---
[]
