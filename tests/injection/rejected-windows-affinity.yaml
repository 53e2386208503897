apiVersion: v1
kind: Pod
metadata:
  name: rejected-windows-affinity
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
spec:
  affinity:
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        nodeSelectorTerms:
        - matchExpressions: [{key: kubernetes.io/os, operator: In, values: [windows]}]
        - matchExpressions: [{key: kubernetes.io/os, operator: NotIn, values: [linux]}]
  containers:
  - {name: web, image: nginx}
---
rejected:
- 'pods on Windows are not supported: set the label quorate.io/inject to false, and mount the published Secret CONFIG.quorate as a volume'
