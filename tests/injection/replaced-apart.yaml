# The companion of a container that lacks the volume gets no files. It has resources of its own.
apiVersion: v1
kind: Pod
metadata:
  name: replaced-apart
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/volume.web: keys
    quorate.io/check-container: proxy
    quorate.io/check-command: "true"
    quorate.io/check-memory-request: 48Mi
    quorate.io/check-cpu-request: 50m
    quorate.io/check-cpu-limit: 200m
spec:
  containers:
  - {name: web, image: nginx, volumeMounts: [{name: keys, mountPath: /keys}]}
  - {name: proxy, image: proxy}
  volumes:
  - {name: keys, secret: {secretName: web}}
---
- op: replace
  path: /spec/containers/0/volumeMounts
  value: [{name: keys, mountPath: /keys, readOnly: true, subPath: files}]
- {op: remove, path: /spec/containers/1/volumeMounts}
- op: add
  path: /spec/initContainers/0/args
  value: [--companion=/.quorate/socket/companion, --companion-checks, "--volume=keys:web:420"]
- op: add
  path: /spec/initContainers/0/volumeMounts/-
  value: {name: quorate-check, mountPath: /.quorate/socket, readOnly: true, subPath: socket}
- op: add
  path: /spec/initContainers/0/volumeMounts/-
  value: {name: quorate-check, mountPath: /.quorate/checked, subPath: volumes}
- {op: add, path: /spec/initContainers/0/volumeMounts/-, value: {name: keys, mountPath: /.quorate/volumes/keys}}
- op: add
  path: /spec/initContainers/0
  value:
    name: quorate-install
    args: [install-companion, /.quorate/bin/quorate-sidecar, "--volume=keys:web:420"]
    image: "quorate/quorate-sidecar:0.7.0"
    imagePullPolicy: Never
    resources: {limits: {cpu: 200m, memory: 256Mi}, requests: {cpu: 50m, memory: 48Mi}}
    terminationMessagePolicy: FallbackToLogsOnError
    volumeMounts:
    - {name: quorate-check, mountPath: /.quorate/bin, subPath: bin}
    - {name: quorate-check, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, subPath: empty}
    - {name: quorate-check, mountPath: /.quorate/checked, subPath: volumes}
- {op: copy, from: /spec/initContainers/1/securityContext, path: /spec/initContainers/0/securityContext}
- op: add
  path: /spec/initContainers/1
  value:
    name: quorate-check
    args:
    - --socket=/.quorate/socket/companion
    - --files=/.quorate/files
    - --view=/etc/quorate
    - "--memory=$(QUORATE_MEMORY)"
    - --check-command=true
    command: [/.quorate/bin/quorate-sidecar, companion]
    env:
    - {name: QUORATE_MEMORY, valueFrom: {resourceFieldRef: {divisor: "1", resource: limits.memory}}}
    image: proxy
    resources: {limits: {cpu: 200m, memory: 256Mi}, requests: {cpu: 50m, memory: 48Mi}}
    restartPolicy: Always
    volumeMounts:
    - {name: quorate-check, mountPath: /.quorate/bin, readOnly: true, subPath: bin}
    - {name: quorate-check, mountPath: /.quorate/socket, subPath: socket}
    - {name: quorate-check, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true, subPath: empty}
    - {name: quorate-check, mountPath: /etc/quorate, subPath: view}
- {op: replace, path: /spec/securityContext, value: {supplementalGroups: [65532]}}
- {op: replace, path: /spec/volumes/2, value: {name: keys, emptyDir: {medium: Memory, sizeLimit: 32Mi}}}
- {op: add, path: /spec/volumes/2, value: {name: quorate-check, emptyDir: {medium: Memory}}}
