# The annotations of other parts of Quorate are accepted, and inject nothing.
apiVersion: v1
kind: Pod
metadata:
  name: foreign
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/revision: "7"
    quorate.io/fencing-token: "3"
    quorate.io/protect: "true"
    quorate.io/stamp: abc
    quorate.io/copies: web
spec:
  containers:
  - {name: web, image: nginx}
---
[]
