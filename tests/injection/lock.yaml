# An init container runs under a lock, in a Guaranteed pod.
apiVersion: v1
kind: Pod
metadata:
  name: lock
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/api: unix
    quorate.io/lock.migrate: schema of $(DB)
spec:
  initContainers:
  - name: migrate
    image: shop/web
    command: [./manage, migrate]
    args: [--all]
    resources: {limits: {cpu: 1, memory: 1Gi}}
  containers:
  - {name: web, image: shop/web, resources: {limits: {cpu: 1, memory: 1Gi}}}
---
- op: add
  path: /spec/initContainers/0
  value:
    name: quorate-install
    args: [install-companion, /.quorate/bin/quorate-sidecar]
    image: "quorate/quorate-sidecar:0.7.0"
    imagePullPolicy: Never
    resources: {limits: {cpu: "100m", memory: "64Mi"}, requests: {cpu: "100m", memory: "64Mi"}}
    securityContext:
      allowPrivilegeEscalation: false
      capabilities: {drop: [ALL]}
      readOnlyRootFilesystem: true
      runAsGroup: 65532
      runAsNonRoot: true
      runAsUser: 65532
      seccompProfile: {type: RuntimeDefault}
    terminationMessagePolicy: FallbackToLogsOnError
    volumeMounts:
    - {name: quorate-check, mountPath: /.quorate/bin, subPath: bin}
    - {name: quorate-check, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, subPath: empty}
- {op: replace, path: /spec/initContainers/1/env/4/value, value: ""}
- op: add
  path: /spec/initContainers/1/env/-
  value: {name: QUORATE_API, value: "unix:/etc/quorate/.api.sock"}
- {op: add, path: /spec/initContainers/1/resources/limits/cpu, value: "100m"}
- {op: replace, path: /spec/initContainers/1/resources/requests/cpu, value: "100m"}
- {op: replace, path: /spec/initContainers/1/resources/requests/memory, value: "64Mi"}
- {op: add, path: /spec/initContainers/2/command/0, value: /.quorate/bin/quorate-sidecar}
- {op: add, path: /spec/initContainers/2/command/1, value: lock}
- {op: add, path: /spec/initContainers/2/command/2, value: "--api=unix:/etc/quorate/.api.sock"}
- {op: add, path: /spec/initContainers/2/command/3, value: --container=migrate}
- {op: add, path: /spec/initContainers/2/command/4, value: "--name=schema of $$(DB)"}
- {op: add, path: /spec/initContainers/2/command/5, value: "--"}
- op: add
  path: /spec/initContainers/2/volumeMounts/0
  value: {name: quorate-check, mountPath: /.quorate/bin, readOnly: true, subPath: bin}
- {op: add, path: /spec/volumes/-, value: {name: quorate-check, emptyDir: {medium: Memory}}}
