# The original manifest was applied over an adopted workload. Its mounts give way.
apiVersion: v1
kind: Pod
metadata:
  name: mount-returned
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web,tls
    quorate.io/containers: web
    quorate.io/group-as: supplementalGroups
    quorate.io/mount.web: /conf
    quorate.io/mount.tls: /tls
    quorate.io/check-container: web
    quorate.io/check-command: nginx -t
spec:
  containers:
  - name: web
    image: nginx
    volumeMounts:
    - {name: conf, mountPath: /conf}
    - {name: data, mountPath: /data}
    - {name: tls, mountPath: /tls/}
  - {name: other, image: busybox, volumeMounts: [{name: conf, mountPath: /conf}]}
  volumes:
  - {name: conf, configMap: {name: web}}
  - {name: data, emptyDir: {}}
  - {name: tls, secret: {secretName: tls}}
---
- {op: remove, path: /spec/containers/0/volumeMounts/3}
- {op: remove, path: /spec/containers/0/volumeMounts/1}
- op: add
  path: /spec/containers/0/volumeMounts/1
  value: {name: quorate, mountPath: /tls, readOnly: true, subPath: .mounts/tls}
- op: add
  path: /spec/containers/0/volumeMounts/2
  value: {name: quorate, mountPath: /conf, readOnly: true, subPath: .mounts/web}
- {op: remove, path: /spec/containers/1/volumeMounts/0}
- op: add
  path: /spec/containers/1/volumeMounts/0
  value:
    name: quorate-no-token
    mountPath: /var/run/secrets/kubernetes.io/serviceaccount
    readOnly: true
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
    - "--check-command=nginx -t"
    command: [/.quorate/bin/quorate-sidecar, companion]
    env:
    - {name: QUORATE_MEMORY, valueFrom: {resourceFieldRef: {divisor: "1", resource: limits.memory}}}
    image: nginx
    resources: {limits: {memory: "256Mi"}, requests: {cpu: "5m", memory: "16Mi"}}
    restartPolicy: Always
    volumeMounts:
    - {name: quorate, mountPath: /.quorate/files, readOnly: true}
    - {name: quorate-check, mountPath: /.quorate/bin, readOnly: true, subPath: bin}
    - {name: quorate-check, mountPath: /.quorate/socket, subPath: socket}
    - {name: quorate-check, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true, subPath: empty}
    - {name: quorate-check, mountPath: /etc/quorate, subPath: view}
    - {name: quorate-check, mountPath: /tls, subPath: view/tls}
    - {name: quorate-check, mountPath: /conf, subPath: view/web}
    - {name: data, mountPath: /data, readOnly: true}
- op: add
  path: /spec/initContainers/2/args
  value: [--companion=/.quorate/socket/companion, --companion-checks, --mount=tls, --mount=web]
- {op: replace, path: /spec/initContainers/2/env/4/value, value: "web,tls"}
- op: add
  path: /spec/initContainers/2/volumeMounts/-
  value: {name: quorate-check, mountPath: /.quorate/socket, readOnly: true, subPath: socket}
- {op: add, path: /spec/volumes/2, value: {name: quorate-check, emptyDir: {medium: Memory}}}
- op: add
  path: /spec/volumes/3
  value: {name: quorate-no-token, emptyDir: {medium: Memory, sizeLimit: "1Mi"}}
