# Only a whole ConfigMap or Secret gives way to a mount, and a lock needs the local API.
apiVersion: v1
kind: Pod
metadata:
  name: rejected-lock-without-api
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: a,b
    quorate.io/mount.a: /a
    quorate.io/mount.b: /b
    quorate.io/lock.web: job
spec:
  containers:
  - name: web
    image: nginx
    command: [work]
    volumeMounts: [{name: data, mountPath: /a}, {name: conf, mountPath: /b, subPath: b}]
  volumes:
  - {name: data, emptyDir: {}}
  - {name: conf, configMap: {name: b}}
---
rejected:
- 'a container mounts something at or below /a already: choose another quorate.io/mount.a, or let the config replace the volume at that path by quorate.io/volume.a, which keeps the mounts inside it'
- 'a container mounts something at or below /b already: choose another quorate.io/mount.b, or let the config replace the volume at that path by quorate.io/volume.b, which keeps the mounts inside it'
- quorate.io/lock.web needs quorate.io/api, such as unix
