# A native sidecar before this one can check the first set of files.
apiVersion: v1
kind: Pod
metadata:
  name: check-by-earlier-sidecar
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/check-http: http://localhost:9090
    quorate.io/order: last
spec:
  initContainers:
  - {name: checker, image: checker, restartPolicy: Always}
  containers:
  - {name: web, image: nginx}
---
- {op: move, from: /spec/initContainers/0, path: /spec/initContainers/1}
- op: add
  path: /spec/initContainers/1/env/-
  value: {name: QUORATE_CHECK_HTTP, value: "http://localhost:9090"}
