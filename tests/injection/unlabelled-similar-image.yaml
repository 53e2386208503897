# An image with a similar name is no sidecar.
apiVersion: v1
kind: Pod
metadata:
  name: unlabelled-similar-image
  labels: {app: web}
  annotations:
    quorate.io/config: web
spec:
  containers:
  - {name: web, image: quorate-sidecar/quorate-sidecar-demo}
---
- {op: add, path: /metadata/labels/quorate.io~1inject, value: "true"}
