# The companion mounts its own copy of a replaced volume. The config db still needs the folder.
apiVersion: v1
kind: Pod
metadata:
  name: replaced-companion
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web,db
    quorate.io/volume.web: settings
    quorate.io/check-container: web
    quorate.io/check-command: nginx -t
    quorate.io/check-writable: /etc/nginx/conf.d/cache
    quorate.io/group-as: fsGroup
spec:
  containers:
  - name: web
    image: nginx
    securityContext: {runAsUser: 0}
    volumeMounts:
    - {name: settings, mountPath: /etc/nginx/conf.d}
    - {name: settings, mountPath: /etc/nginx/nginx.conf, subPath: nginx.conf}
    - {name: data, mountPath: /data}
  volumes:
  - {name: quorate, emptyDir: {}}
  - {name: settings, configMap: {name: web}}
  - {name: data, persistentVolumeClaim: {claimName: data}}
---
- {op: add, path: /spec/containers/0/volumeMounts/1/readOnly, value: true}
- {op: add, path: /spec/containers/0/volumeMounts/1/subPath, value: files}
- {op: add, path: /spec/containers/0/volumeMounts/2/readOnly, value: true}
- {op: replace, path: /spec/containers/0/volumeMounts/2/subPath, value: files/nginx.conf}
- op: add
  path: /spec/initContainers/0
  value:
    name: quorate-install
    args:
    - install-companion
    - /.quorate/bin/quorate-sidecar
    - "--volume=settings:web:420"
    - "--volume-mount-point=settings:cache"
    - "--volume-sub-path=settings:nginx.conf"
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
    - {name: quorate-check, mountPath: /.quorate/checked, subPath: volumes}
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
    securityContext: {runAsUser: 0}
    volumeMounts:
    - {name: quorate, mountPath: /.quorate/files, readOnly: true}
    - {name: quorate-check, mountPath: /.quorate/bin, readOnly: true, subPath: bin}
    - {name: quorate-check, mountPath: /.quorate/socket, subPath: socket}
    - {name: quorate-check, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true, subPath: empty}
    - {name: quorate-check, mountPath: /etc/quorate, subPath: view}
    - {name: quorate-check, mountPath: /etc/nginx/conf.d/cache, subPath: writable-0}
    - {name: quorate-check, mountPath: /etc/nginx/conf.d, readOnly: true, subPath: volumes/settings}
    - {name: quorate-check, mountPath: /etc/nginx/nginx.conf, readOnly: true, subPath: volumes/settings/nginx.conf}
    - {name: data, mountPath: /data, readOnly: true}
- op: add
  path: /spec/initContainers/2/args
  value:
  - --companion=/.quorate/socket/companion
  - --companion-checks
  - "--volume=settings:web:420"
  - "--volume-mount-point=settings:cache"
  - "--volume-sub-path=settings:nginx.conf"
- {op: replace, path: /spec/initContainers/2/env/4/value, value: "web,db"}
- op: add
  path: /spec/initContainers/2/volumeMounts/-
  value: {name: quorate-check, mountPath: /.quorate/socket, readOnly: true, subPath: socket}
- op: add
  path: /spec/initContainers/2/volumeMounts/-
  value: {name: quorate-check, mountPath: /.quorate/checked, subPath: volumes}
- op: add
  path: /spec/initContainers/2/volumeMounts/-
  value: {name: settings, mountPath: /.quorate/volumes/settings}
- {op: remove, path: /spec/volumes/2}
- {op: add, path: /spec/volumes/2, value: {name: quorate-check, emptyDir: {medium: Memory}}}
- {op: remove, path: /spec/volumes/3/configMap}
- {op: add, path: /spec/volumes/3/emptyDir, value: {medium: Memory, sizeLimit: "32Mi"}}
- {op: remove, path: /spec/securityContext/supplementalGroups}
- {op: add, path: /spec/securityContext/fsGroup, value: 65532}
