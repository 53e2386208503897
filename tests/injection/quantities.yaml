# Other resource quantities, where an empty string removes one, and another port.
apiVersion: v1
kind: Pod
metadata:
  name: quantities
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/memory-request: 20M
    quorate.io/memory-limit: 1Gi
    quorate.io/cpu-request: ""
    quorate.io/cpu-limit: "0.5"
    quorate.io/volume-size: 1024Ki
    quorate.io/port: "9000"
spec:
  containers:
  - {name: web, image: nginx}
---
- {op: replace, path: /spec/initContainers/0/env/6/value, value: "0.0.0.0:9000"}
- {op: replace, path: /spec/initContainers/0/ports/0/containerPort, value: 9000}
- {op: add, path: /spec/initContainers/0/resources/limits/cpu, value: "0.5"}
- {op: replace, path: /spec/initContainers/0/resources/limits/memory, value: "1Gi"}
- {op: remove, path: /spec/initContainers/0/resources/requests/cpu}
- {op: replace, path: /spec/initContainers/0/resources/requests/memory, value: "20M"}
- {op: replace, path: /spec/volumes/0/emptyDir/sizeLimit, value: "1024Ki"}
