# A sidecar that was written by hand may have another name.
apiVersion: v1
kind: Pod
metadata:
  name: own-sidecar-image
  labels: {app: web}
  annotations:
    quorate.io/config: web
spec:
  initContainers:
  - {name: files, image: "example.com:5000/quorate/quorate-sidecar:stable", restartPolicy: Always}
  containers:
  - {name: web, image: nginx}
  volumes:
  - {name: quorate-token, emptyDir: {}}
---
unchanged
