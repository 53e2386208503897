apiVersion: v1
kind: Pod
metadata:
  name: rejected-mounts
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: a,b,c,d,e,f
    quorate.io/mount.a: /etc/a
    quorate.io/mount.b: /etc/a/b
    quorate.io/mount.c: /etc/quorate/c
    quorate.io/mount.d: /proc/d
    quorate.io/mount.e: /srv
    quorate.io/mount.f: conf.d/
    quorate.io/mount.g: /g
spec:
  containers:
  - {name: web, image: nginx, volumeMounts: [{name: reload, mountPath: /srv/x}]}
  volumes:
  - {name: reload, secret: {secretName: reload}}
---
rejected:
- 'quorate.io/mount.b overlaps quorate.io/path or the mount of another config: each needs a directory of its own'
- 'quorate.io/mount.c overlaps quorate.io/path or the mount of another config: each needs a directory of its own'
- 'quorate.io/mount.d must be an absolute path such as /etc/quorate, and none that the system or the sidecar uses'
- 'a container mounts something at or below /srv already: choose another quorate.io/mount.e, or let the config replace the volume at that path by quorate.io/volume.e, which keeps the mounts inside it'
- 'quorate.io/mount.f must be an absolute path such as /etc/quorate, and none that the system or the sidecar uses'
- 'quorate.io/mount.g names no config of quorate.io/config'
