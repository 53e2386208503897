# Volumes are replaced where they are. No container gets more than it had, and no fsGroup is added.
apiVersion: v1
kind: Pod
metadata:
  name: replaced
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web,tls
    quorate.io/volume.web: settings, scripts
    quorate.io/volume.tls: key
    quorate.io/watches-files: "true"
spec:
  initContainers:
  - {name: prepare, image: busybox, volumeMounts: [{name: scripts, mountPath: /scripts}]}
  containers:
  - name: web
    image: nginx
    volumeMounts:
    - {name: settings, mountPath: /etc/web/}
    - {name: key, mountPath: /etc/web/tls, readOnly: true}
    - {name: settings, mountPath: /etc/web.conf, subPath: web.conf}
  - name: exporter
    image: exporter
    volumeMounts:
    - {name: settings, mountPath: /web.conf, subPath: web.conf}
    - {name: settings, mountPath: /own.conf, subPathExpr: $(NAME).conf}
    - {name: other, mountPath: /other}
  volumes:
  - {name: settings, configMap: {name: web}}
  - {name: other, secret: {secretName: other, defaultMode: 256}}
  - name: scripts
    configMap:
      name: web
      defaultMode: 493
      items: [{key: run, path: bin/$(run).sh}, {key: notes, path: notes, mode: 292}]
  - {name: key, secret: {secretName: tls, defaultMode: 256, optional: true}}
---
- {op: remove, path: /spec/containers/0/volumeMounts/0}
- {op: add, path: /spec/containers/0/volumeMounts/0/readOnly, value: true}
- {op: add, path: /spec/containers/0/volumeMounts/0/subPath, value: files}
- {op: add, path: /spec/containers/0/volumeMounts/1/subPath, value: files}
- {op: add, path: /spec/containers/0/volumeMounts/2/readOnly, value: true}
- {op: replace, path: /spec/containers/0/volumeMounts/2/subPath, value: files/web.conf}
- {op: remove, path: /spec/containers/1/volumeMounts/0}
- {op: add, path: /spec/containers/1/volumeMounts/0/readOnly, value: true}
- {op: replace, path: /spec/containers/1/volumeMounts/0/subPath, value: files/web.conf}
- {op: add, path: /spec/containers/1/volumeMounts/1/readOnly, value: true}
- {op: replace, path: /spec/containers/1/volumeMounts/1/subPathExpr, value: "files/$(NAME).conf"}
- op: add
  path: /spec/initContainers/0/args
  value:
  - "--volume=key:tls:256:optional"
  - "--volume=settings:web:420"
  - "--volume-mount-point=settings:tls"
  - "--volume-sub-path=settings:web.conf"
  - "--volume=scripts:web:493"
  - "--volume-item=scripts:run:493:bin/$$(run).sh"
  - "--volume-item=scripts:notes:292:notes"
- {op: replace, path: /spec/initContainers/0/env/4/value, value: "web,tls"}
- op: add
  path: /spec/initContainers/0/volumeMounts/-
  value: {name: key, mountPath: /.quorate/volumes/key}
- op: add
  path: /spec/initContainers/0/volumeMounts/-
  value: {name: settings, mountPath: /.quorate/volumes/settings}
- op: add
  path: /spec/initContainers/0/volumeMounts/-
  value: {name: scripts, mountPath: /.quorate/volumes/scripts}
- {op: remove, path: /spec/initContainers/1/volumeMounts/0}
- {op: add, path: /spec/initContainers/1/volumeMounts/0/readOnly, value: true}
- {op: add, path: /spec/initContainers/1/volumeMounts/0/subPath, value: files}
- {op: remove, path: /spec/volumes/2/configMap}
- {op: add, path: /spec/volumes/2/emptyDir, value: {medium: Memory, sizeLimit: "32Mi"}}
- {op: remove, path: /spec/volumes/4/configMap}
- {op: add, path: /spec/volumes/4/emptyDir, value: {medium: Memory, sizeLimit: "32Mi"}}
- {op: remove, path: /spec/volumes/5/secret}
- {op: add, path: /spec/volumes/5/emptyDir, value: {medium: Memory, sizeLimit: "32Mi"}}
