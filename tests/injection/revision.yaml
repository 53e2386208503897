# The operator's annotations are valid.
apiVersion: v1
kind: Pod
metadata:
  name: revision
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/revision: "7"
    quorate.io/revision.web: "7"
spec:
  containers:
  - {name: web, image: nginx}
---
[]
