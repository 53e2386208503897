# A small pod that chooses its class.
apiVersion: v1
kind: Pod
metadata:
  name: guaranteed-chosen
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/cpu-request: 100m
    quorate.io/cpu-limit: 100m
spec:
  containers:
  - {name: web, image: nginx, resources: {limits: {cpu: 999m, memory: 1Gi}}}
---
- op: replace
  path: /spec/initContainers/0/resources
  value: {limits: {cpu: 100m, memory: 64Mi}, requests: {cpu: 100m, memory: 64Mi}}
