# The annotation is enough, and the pod gets the label.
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
- {op: add, path: /metadata/labels/quorate.io~1inject, value: "true"}
