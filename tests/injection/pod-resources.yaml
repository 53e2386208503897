# The sidecar shares the memory of the pod, which stays Guaranteed. It has CPU of its own.
apiVersion: v1
kind: Pod
metadata:
  name: pod-resources
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
spec:
  resources: {requests: {memory: 100Mi}}
  containers:
  - {name: web, image: nginx, resources: {limits: {cpu: 1, memory: 100Mi}}}
---
- {op: remove, path: /spec/initContainers/0/resources/limits/memory}
- {op: add, path: /spec/initContainers/0/resources/limits/cpu, value: "100m"}
- {op: remove, path: /spec/initContainers/0/resources/requests/memory}
- {op: replace, path: /spec/initContainers/0/resources/requests/cpu, value: "100m"}
- {op: add, path: /spec/resources/limits, value: {memory: "100Mi"}}
