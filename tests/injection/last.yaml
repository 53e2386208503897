# With order last, only containers that run once the files exist mount them.
apiVersion: v1
kind: Pod
metadata:
  name: last
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/order: last
spec:
  initContainers:
  - {name: network, image: busybox}
  - name: proxy
    image: envoy
    restartPolicy: Always
    volumeMounts: [{name: run, mountPath: /run/proxy}]
  containers:
  - {name: web, image: nginx}
  volumes:
  - {name: run, emptyDir: {}}
---
- {op: move, from: /spec/initContainers/0, path: /spec/initContainers/2}
- {op: remove, path: /spec/initContainers/0/volumeMounts}
