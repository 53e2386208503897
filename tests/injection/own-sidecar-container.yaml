# A sidecar that was written by hand may be an ordinary container.
apiVersion: v1
kind: Pod
metadata:
  name: own-sidecar-container
  labels: {app: web}
  annotations:
    quorate.io/config: web
spec:
  containers:
  - {name: web, image: nginx}
  - {name: quorate-sidecar, image: mirror/files}
---
unchanged
