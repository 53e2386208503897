# An existing sidecar is not changed, even if it was modified.
apiVersion: v1
kind: Pod
metadata:
  name: injected
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/path: /files
spec:
  initContainers:
  - {name: quorate-sidecar, image: "quorate-sidecar:old", restartPolicy: Always, volumeMounts: [{name: quorate, mountPath: /files}]}
  containers:
  - {name: web, image: nginx, volumeMounts: [{name: quorate, mountPath: /files, readOnly: true}]}
  volumes:
  - {name: quorate, emptyDir: {}}
---
unchanged
