# Other annotations do not ask for a sidecar, and are not validated.
apiVersion: v1
kind: Pod
metadata:
  name: unannotated
  labels: {app: web}
  annotations:
    quorate.io/port: "80"
spec:
  containers:
  - {name: web, image: nginx}
---
unchanged
