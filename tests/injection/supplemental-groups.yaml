# The pod keeps its own groups, and gets no fsGroup.
apiVersion: v1
kind: Pod
metadata:
  name: supplemental-groups
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/group: "1000680000"
spec:
  securityContext: {supplementalGroups: [5, 1000680000]}
  containers:
  - {name: web, image: nginx}
---
- {op: replace, path: /spec/initContainers/0/securityContext/runAsGroup, value: 1000680000}
- {op: replace, path: /spec/securityContext/supplementalGroups, value: [1000680000, 5]}
