# Equal amounts in different forms. The pod is just large enough to stay Guaranteed with a companion.
apiVersion: v1
kind: Pod
metadata:
  name: guaranteed
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/memory-limit: 80Mi
    quorate.io/check-container: web
    quorate.io/check-command: nginx -t
spec:
  containers:
  - name: web
    image: nginx
    resources:
      requests: {cpu: 2.0, memory: "4294967296"}
      limits: {cpu: 2000m, memory: 4Gi}
---
- op: add
  path: /spec/initContainers/0
  value:
    name: quorate-install
    args: [install-companion, /.quorate/bin/quorate-sidecar]
    image: "quorate/quorate-sidecar:0.7.0"
    imagePullPolicy: Never
    resources: {limits: {cpu: "100m", memory: "256Mi"}, requests: {cpu: "100m", memory: "256Mi"}}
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
    resources: {limits: {cpu: "100m", memory: "256Mi"}, requests: {cpu: "100m", memory: "256Mi"}}
    restartPolicy: Always
    volumeMounts:
    - {name: quorate, mountPath: /.quorate/files, readOnly: true}
    - {name: quorate-check, mountPath: /.quorate/bin, readOnly: true, subPath: bin}
    - {name: quorate-check, mountPath: /.quorate/socket, subPath: socket}
    - {name: quorate-check, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true, subPath: empty}
    - {name: quorate-check, mountPath: /etc/quorate, subPath: view}
- op: add
  path: /spec/initContainers/2/args
  value: [--companion=/.quorate/socket/companion, --companion-checks]
- {op: add, path: /spec/initContainers/2/resources/limits/cpu, value: "100m"}
- {op: replace, path: /spec/initContainers/2/resources/limits/memory, value: "80Mi"}
- {op: replace, path: /spec/initContainers/2/resources/requests/cpu, value: "100m"}
- {op: replace, path: /spec/initContainers/2/resources/requests/memory, value: "80Mi"}
- op: add
  path: /spec/initContainers/2/volumeMounts/-
  value: {name: quorate-check, mountPath: /.quorate/socket, readOnly: true, subPath: socket}
- {op: add, path: /spec/volumes/-, value: {name: quorate-check, emptyDir: {medium: Memory}}}
