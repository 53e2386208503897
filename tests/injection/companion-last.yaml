# The companion of a native sidecar, with requests that equal its limits.
apiVersion: v1
kind: Pod
metadata:
  name: companion-last
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/order: last
    quorate.io/check-container: proxy
    quorate.io/notify-command: web/*.conf -> reload now
    quorate.io/gate-command: ask "a -> b"
    quorate.io/notify-failure: retry
    quorate.io/check-memory: 1Gi
    quorate.io/memory-request: 64Mi
    quorate.io/cpu-limit: 5m
spec:
  initContainers:
  - {name: proxy, image: "proxy:1", imagePullPolicy: Never, restartPolicy: Always}
  containers:
  - {name: web, image: nginx}
---
- {op: move, from: /spec/initContainers/0, path: /spec/initContainers/1}
- op: add
  path: /spec/initContainers/1
  value:
    name: quorate-install
    args: [install-companion, /.quorate/bin/quorate-sidecar]
    image: "quorate/quorate-sidecar:0.7.0"
    imagePullPolicy: Never
    resources: {limits: {cpu: "5m", memory: "1Gi"}, requests: {cpu: "5m", memory: "1Gi"}}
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
- op: add
  path: /spec/initContainers/2
  value:
    name: quorate-check
    args:
    - --socket=/.quorate/socket/companion
    - --files=/.quorate/files
    - --view=/etc/quorate
    - "--memory=$(QUORATE_MEMORY)"
    - "--notify-command=web/*.conf -> reload now"
    - '--gate-command=ask "a -> b"'
    command: [/.quorate/bin/quorate-sidecar, companion]
    env:
    - {name: QUORATE_MEMORY, valueFrom: {resourceFieldRef: {divisor: "1", resource: limits.memory}}}
    image: "proxy:1"
    imagePullPolicy: Never
    resources: {limits: {cpu: "5m", memory: "1Gi"}, requests: {cpu: "5m", memory: "1Gi"}}
    restartPolicy: Always
    volumeMounts:
    - {name: quorate, mountPath: /.quorate/files, readOnly: true}
    - {name: quorate-check, mountPath: /.quorate/bin, readOnly: true, subPath: bin}
    - {name: quorate-check, mountPath: /.quorate/socket, subPath: socket}
    - {name: quorate-check, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true, subPath: empty}
    - {name: quorate-check, mountPath: /etc/quorate, subPath: view}
- op: add
  path: /spec/initContainers/3/args
  value: [--companion=/.quorate/socket/companion, "--notify-command=web/*.conf -> reload now"]
- {op: add, path: /spec/initContainers/3/env/-, value: {name: QUORATE_NOTIFY_FAILURE, value: retry}}
- {op: add, path: /spec/initContainers/3/resources/limits/cpu, value: "5m"}
- {op: replace, path: /spec/initContainers/3/resources/requests/memory, value: "64Mi"}
- op: add
  path: /spec/initContainers/3/volumeMounts/-
  value: {name: quorate-check, mountPath: /.quorate/socket, readOnly: true, subPath: socket}
- {op: add, path: /spec/volumes/-, value: {name: quorate-check, emptyDir: {medium: Memory}}}
