apiVersion: v1
kind: Pod
metadata:
  name: rejected-windows
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
spec:
  os: {name: windows}
  containers:
  - {name: web, image: nginx}
---
rejected:
- 'pods on Windows are not supported: set the label quorate.io/inject to false, and mount the published Secret CONFIG.quorate as a volume'
