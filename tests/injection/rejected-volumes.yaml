# Each annotation has another mistake.
apiVersion: v1
kind: Pod
metadata:
  name: rejected-volumes
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: a,b,c,d,e,f,g
    quorate.io/order: last
    quorate.io/check-container: web
    quorate.io/check-command: nginx -t
    quorate.io/tools-volume: tools
    quorate.io/volume.a: missing
    quorate.io/volume.b: data
    quorate.io/volume.c: twice,twice
    quorate.io/volume.d: tools
    quorate.io/volume.e: early
    quorate.io/volume.f: by-name
    quorate.io/volume.g: ""
    quorate.io/volume.h: other
spec:
  initContainers:
  - {name: init, image: busybox, volumeMounts: [{name: early, mountPath: /early}]}
  containers:
  - {name: web, image: nginx, volumeMounts: [{name: by-name, mountPath: /a, subPathExpr: $(NAME)}]}
  volumes:
  - {name: data, emptyDir: {}}
  - {name: twice, configMap: {name: a}}
  - {name: tools, configMap: {name: a}}
  - {name: early, configMap: {name: a}}
  - {name: by-name, secret: {secretName: a}}
---
rejected:
- quorate.io/volume.a must be names of ConfigMap or Secret volumes of the pod, each once, with commas between
- quorate.io/volume.b must be names of ConfigMap or Secret volumes of the pod, each once, with commas between
- quorate.io/volume.c must be names of ConfigMap or Secret volumes of the pod, each once, with commas between
- 'quorate.io/volume.d names the volume of quorate.io/tools-volume or check-credentials, which the sidecar needs before it has files: use another'
- 'quorate.io/volume.e names a volume that an init container mounts before the sidecar starts: set quorate.io/order: first'
- 'quorate.io/volume.f names a volume that the container of quorate.io/check-container mounts by subPathExpr, which checks cannot follow: use subPath'
- quorate.io/volume.g must be names of ConfigMap or Secret volumes of the pod, each once, with commas between
- quorate.io/volume.h names no config of quorate.io/config
