# One container is not Guaranteed, so the defaults apply.
apiVersion: v1
kind: Pod
metadata:
  name: burstable
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
spec:
  initContainers:
  - {name: init, image: busybox, resources: {requests: {cpu: 99m}, limits: {cpu: 100m, memory: 1Gi}}}
  containers:
  - {name: web, image: nginx, resources: {limits: {cpu: 100m, memory: 1Gi}}}
---
[]
