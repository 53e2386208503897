# The sidecar starts first, and all containers can read the files.
apiVersion: v1
kind: Pod
metadata:
  name: init-containers
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
spec:
  initContainers:
  - {name: migrate, image: busybox, command: [sh, -c, "cat /etc/quorate/web/app.yaml"]}
  - {name: proxy, image: envoy, restartPolicy: Always}
  containers:
  - {name: web, image: nginx}
---
[]
