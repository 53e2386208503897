# Existing volumes and mounts are kept.
apiVersion: v1
kind: Pod
metadata:
  name: volumes
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
spec:
  containers:
  - name: web
    image: nginx
    volumeMounts:
    - {name: cache, mountPath: /var/cache/nginx}
    - {name: extra, mountPath: /etc/quorate-extra, readOnly: true}
  - {name: log, image: busybox}
  volumes:
  - {name: cache, emptyDir: {}}
  - {name: extra, configMap: {name: extra, optional: true}}
---
[]
