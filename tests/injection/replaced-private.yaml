# A private mode stays only in the volume that no other user mounts.
apiVersion: v1
kind: Pod
metadata:
  name: replaced-private
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/user: "999"
    quorate.io/volume.web: own,shared
spec:
  automountServiceAccountToken: false
  containers:
  - name: db
    image: postgres
    securityContext: {runAsUser: 999}
    volumeMounts: [{name: own, mountPath: /own}, {name: shared, mountPath: /shared}]
  - name: exporter
    image: exporter
    securityContext: {runAsUser: 1000}
    volumeMounts: [{name: shared, mountPath: /shared}]
  volumes:
  - {name: own, secret: {secretName: key, defaultMode: 256}}
  - {name: shared, secret: {secretName: key, defaultMode: 256}}
---
- {op: replace, path: /spec/initContainers/0/securityContext/runAsUser, value: 999}
- {op: add, path: /spec/initContainers/0/env/-, value: {name: QUORATE_PRIVATE_VOLUMES, value: own}}
- {op: add, path: /spec/initContainers/0/args, value: ["--volume=own:web:256", "--volume=shared:web:256"]}
- {op: add, path: /spec/initContainers/0/volumeMounts/-, value: {name: own, mountPath: /.quorate/volumes/own}}
- {op: add, path: /spec/initContainers/0/volumeMounts/-, value: {name: shared, mountPath: /.quorate/volumes/shared}}
- op: replace
  path: /spec/containers/0/volumeMounts
  value:
  - {name: own, mountPath: /own, readOnly: true, subPath: files}
  - {name: shared, mountPath: /shared, readOnly: true, subPath: files}
- op: replace
  path: /spec/containers/1/volumeMounts
  value: [{name: shared, mountPath: /shared, readOnly: true, subPath: files}]
- {op: replace, path: /spec/volumes/2, value: {name: own, emptyDir: {medium: Memory, sizeLimit: "32Mi"}}}
- {op: replace, path: /spec/volumes/3, value: {name: shared, emptyDir: {medium: Memory, sizeLimit: "32Mi"}}}
