# A sidecar that was written by hand stays, and the annotations are not validated.
apiVersion: v1
kind: Pod
metadata:
  name: injected-unlabelled
  labels: {app: web}
  annotations:
    quorate.io/config: web
    quorate.io/port: "80"
spec:
  initContainers:
  - {name: quorate-sidecar, image: mirror/files, restartPolicy: Always}
  containers:
  - {name: web, image: nginx}
---
unchanged
