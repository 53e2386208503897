# Requests that keep the class would hide the load of this pod from an autoscaler.
apiVersion: v1
kind: Pod
metadata:
  name: guaranteed-small
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
spec:
  containers:
  - {name: web, image: nginx, resources: {limits: {cpu: 999m, memory: 1Gi}}}
---
[]
