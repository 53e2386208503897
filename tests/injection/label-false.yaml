# A label with another value injects nothing.
apiVersion: v1
kind: Pod
metadata:
  name: label-false
  labels: {app: web, quorate.io/inject: "false"}
  annotations:
    quorate.io/config: WRONG
spec:
  containers:
  - {name: web, image: nginx}
---
unchanged
