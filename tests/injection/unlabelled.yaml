# Without the label, nothing is injected.
apiVersion: v1
kind: Pod
metadata:
  name: unlabelled
  labels: {app: web}
  annotations:
    quorate.io/config: web
spec:
  containers:
  - {name: web, image: nginx}
---
unchanged
