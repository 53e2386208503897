# The companion resembles its container, but has no token and waits for no file.
apiVersion: v1
kind: Pod
metadata:
  name: companion
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/mount.web: /etc/nginx/conf.d
    quorate.io/containers: web
    quorate.io/startup: hook
    quorate.io/check-container: web
    quorate.io/check-command: |
      nginx -t
      sh -c 'echo "a -> b"'
    quorate.io/check-writable: /tmp, /var/cache/nginx
    quorate.io/notify-signal: HUP:nginx
spec:
  shareProcessNamespace: true
  securityContext: {runAsUser: 1000}
  initContainers:
  - {name: prepare, image: busybox}
  containers:
  - {name: log, image: busybox}
  - name: web
    image: nginx
    workingDir: /srv
    securityContext: {runAsUser: 0, readOnlyRootFilesystem: true}
    resources: {limits: {memory: 4Gi}}
    readinessProbe: {tcpSocket: {port: 80}}
    envFrom: [{configMapRef: {name: web}}]
    env:
    - {name: A, valueFrom: {fileKeyRef: {volumeName: quorate, path: web/app.env, key: A}}}
    - {name: B, valueFrom: {secretKeyRef: {name: web, key: b}}}
    volumeMounts:
    - {name: data, mountPath: /srv/, subPath: site}
    - {name: data, mountPath: /tmp, subPath: tmp}
    - {name: data, mountPath: /var/run, subPath: run}
    - {name: vault, mountPath: /vault}
  volumes:
  - {name: quorate, emptyDir: {}}
  - {name: data, emptyDir: {}}
  - {name: vault, projected: {sources: [{serviceAccountToken: {path: token, audience: vault}}]}}
---
- op: add
  path: /spec/containers/0/env
  value:
  - {name: QUORATE_STARTED, valueFrom: {fileKeyRef: {key: QUORATE_STARTED, path: .started, volumeName: quorate}}}
- {op: remove, path: /spec/containers/0/volumeMounts/0}
- op: add
  path: /spec/containers/0/volumeMounts/-
  value:
    name: quorate-no-token
    mountPath: /var/run/secrets/kubernetes.io/serviceaccount
    readOnly: true
- op: add
  path: /spec/containers/1/env/0
  value:
    name: QUORATE_STARTED
    valueFrom: {fileKeyRef: {key: QUORATE_STARTED, path: .started, volumeName: quorate}}
- {op: add, path: /spec/containers/1/volumeMounts/0/subPathExpr, value: "$(QUORATE_STARTED)"}
- op: add
  path: /spec/containers/1/volumeMounts/1
  value: {name: quorate, mountPath: /etc/nginx/conf.d, readOnly: true, subPath: .mounts/web}
- op: add
  path: /spec/initContainers/0
  value:
    name: quorate-install
    args: [install-companion, /.quorate/bin/quorate-sidecar]
    image: "quorate/quorate-sidecar:0.7.0"
    imagePullPolicy: Never
    resources: {limits: {memory: "256Mi"}, requests: {cpu: "5m", memory: "16Mi"}}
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
  path: /spec/initContainers/1
  value:
    name: quorate-check
    args:
    - --socket=/.quorate/socket/companion
    - --files=/.quorate/files
    - --view=/etc/quorate
    - "--memory=$(QUORATE_MEMORY)"
    - "--check-command=nginx -t\nsh -c 'echo \"a -> b\"'\n"
    - "--notify-signal=HUP:nginx"
    command: [/.quorate/bin/quorate-sidecar, companion]
    env:
    - {name: QUORATE_MEMORY, valueFrom: {resourceFieldRef: {divisor: "1", resource: limits.memory}}}
    - {name: B, valueFrom: {secretKeyRef: {name: web, key: b}}}
    envFrom: [{configMapRef: {name: web}}]
    image: nginx
    resources: {limits: {memory: "256Mi"}, requests: {cpu: "5m", memory: "16Mi"}}
    restartPolicy: Always
    securityContext: {readOnlyRootFilesystem: true, runAsUser: 0}
    volumeMounts:
    - {name: quorate, mountPath: /.quorate/files, readOnly: true}
    - {name: quorate-check, mountPath: /.quorate/bin, readOnly: true, subPath: bin}
    - {name: quorate-check, mountPath: /.quorate/socket, subPath: socket}
    - {name: quorate-check, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true, subPath: empty}
    - {name: quorate-check, mountPath: /etc/quorate, subPath: view}
    - {name: quorate-check, mountPath: /etc/nginx/conf.d, subPath: view/web}
    - {name: quorate-check, mountPath: /tmp, subPath: writable-0}
    - {name: quorate-check, mountPath: /var/cache/nginx, subPath: writable-1}
    - {name: data, mountPath: /srv/, readOnly: true, subPath: site}
    - {name: data, mountPath: /var/run, subPath: run}
    workingDir: /srv
- {op: remove, path: /spec/initContainers/2/startupProbe}
- op: add
  path: /spec/initContainers/2/args
  value: [--companion=/.quorate/socket/companion, --companion-checks]
- op: add
  path: /spec/initContainers/2/env/-
  value: {name: QUORATE_STARTED_FILE, value: /etc/quorate/.started}
- op: add
  path: /spec/initContainers/2/env/-
  value: {name: QUORATE_NOTIFY_SIGNAL, value: "HUP:nginx"}
- op: add
  path: /spec/initContainers/2/lifecycle
  value: {postStart: {exec: {command: [/quorate-sidecar, --await-start]}}}
- op: add
  path: /spec/initContainers/2/volumeMounts/-
  value: {name: quorate-check, mountPath: /.quorate/socket, readOnly: true, subPath: socket}
- op: add
  path: /spec/initContainers/3/env
  value:
  - {name: QUORATE_STARTED, valueFrom: {fileKeyRef: {key: QUORATE_STARTED, path: .started, volumeName: quorate}}}
- {op: remove, path: /spec/initContainers/3/volumeMounts/0}
- op: add
  path: /spec/initContainers/3/volumeMounts/-
  value:
    name: quorate-no-token
    mountPath: /var/run/secrets/kubernetes.io/serviceaccount
    readOnly: true
- {op: remove, path: /spec/volumes/2}
- {op: add, path: /spec/volumes/2, value: {name: quorate-check, emptyDir: {medium: Memory}}}
- op: add
  path: /spec/volumes/3
  value: {name: quorate-no-token, emptyDir: {medium: Memory, sizeLimit: "1Mi"}}
- {op: add, path: /spec/initContainers/2/args/-, value: --mount=web}
