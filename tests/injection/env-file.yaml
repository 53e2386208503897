# The placeholder of a workload is replaced.
apiVersion: v1
kind: Pod
metadata:
  name: env-file
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
spec:
  containers:
  - name: web
    image: nginx
    env:
    - name: WEB
      valueFrom: {fileKeyRef: {volumeName: quorate, path: web/db.env, key: HOST}}
  volumes:
  - {name: cache, emptyDir: {}}
  - {name: quorate, emptyDir: {}}
---
- {op: remove, path: /spec/volumes/3}
