# Another mount path.
apiVersion: v1
kind: Pod
metadata:
  name: path
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/path: /srv/app-1.0/config_d
spec:
  containers:
  - {name: web, image: nginx}
---
- {op: replace, path: /spec/containers/0/volumeMounts/0/mountPath, value: /srv/app-1.0/config_d}
- {op: replace, path: /spec/initContainers/0/env/5/value, value: /srv/app-1.0/config_d}
- {op: replace, path: /spec/initContainers/0/volumeMounts/0/mountPath, value: /srv/app-1.0/config_d}
