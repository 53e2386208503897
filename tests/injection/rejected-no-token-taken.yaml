apiVersion: v1
kind: Pod
metadata:
  name: rejected-no-token-taken
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
spec:
  containers:
  - {name: web, image: nginx, volumeMounts: [{name: quorate-no-token, mountPath: /cache}]}
  volumes:
  - {name: quorate-no-token, emptyDir: {}}
---
rejected:
- 'the names quorate-sidecar (of a container), quorate, quorate-token and quorate-no-token (of volumes) are those of injection: use others'
