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
apiVersion: v1
kind: Pod
metadata:
  annotations:
    quorate.io/check-command: |
      nginx -t
      sh -c 'echo "a -> b"'
    quorate.io/check-container: web
    quorate.io/check-writable: /tmp, /var/cache/nginx
    quorate.io/config: web
    quorate.io/containers: web
    quorate.io/mount.web: /etc/nginx/conf.d
    quorate.io/notify-signal: HUP:nginx
    quorate.io/startup: hook
  labels:
    app: web
    quorate.io/inject: "true"
  name: companion
spec:
  containers:
  - env:
    - name: QUORATE_STARTED
      valueFrom:
        fileKeyRef:
          key: QUORATE_STARTED
          path: ".started"
          volumeName: quorate
    image: busybox
    name: log
    volumeMounts:
    - mountPath: /var/run/secrets/kubernetes.io/serviceaccount
      name: quorate-no-token
      readOnly: true
  - env:
    - name: QUORATE_STARTED
      valueFrom:
        fileKeyRef:
          key: QUORATE_STARTED
          path: ".started"
          volumeName: quorate
    - name: A
      valueFrom:
        fileKeyRef:
          key: A
          path: web/app.env
          volumeName: quorate
    - name: B
      valueFrom:
        secretKeyRef:
          key: b
          name: web
    envFrom:
    - configMapRef:
        name: web
    image: nginx
    name: web
    readinessProbe:
      tcpSocket:
        port: 80
    resources:
      limits:
        memory: 4Gi
    securityContext:
      readOnlyRootFilesystem: true
      runAsUser: 0
    volumeMounts:
    - mountPath: /etc/quorate
      name: quorate
      readOnly: true
      subPathExpr: "$(QUORATE_STARTED)"
    - mountPath: /etc/nginx/conf.d
      name: quorate
      readOnly: true
      subPath: web
    - mountPath: /srv/
      name: data
      subPath: site
    - mountPath: /tmp
      name: data
      subPath: tmp
    - mountPath: /var/run
      name: data
      subPath: run
    - mountPath: /vault
      name: vault
    workingDir: /srv
  initContainers:
  - args:
    - install-companion
    - /.quorate/bin/quorate-sidecar
    image: quorate/quorate-sidecar:0.1.0
    imagePullPolicy: IfNotPresent
    name: quorate-install
    resources:
      limits:
        memory: 256Mi
      requests:
        cpu: 5m
        memory: 16Mi
    securityContext:
      allowPrivilegeEscalation: false
      capabilities:
        drop:
        - ALL
      readOnlyRootFilesystem: true
      runAsGroup: 65532
      runAsNonRoot: true
      runAsUser: 65532
      seccompProfile:
        type: RuntimeDefault
    terminationMessagePolicy: FallbackToLogsOnError
    volumeMounts:
    - mountPath: /.quorate/bin
      name: quorate-check
      subPath: bin
    - mountPath: /var/run/secrets/kubernetes.io/serviceaccount
      name: quorate-check
      subPath: empty
  - args:
    - "--socket=/.quorate/socket/companion"
    - "--files=/.quorate/files"
    - "--view=/etc/quorate"
    - "--memory=$(QUORATE_MEMORY)"
    - |
      --check-command=nginx -t
      sh -c 'echo "a -> b"'
    - "--notify-signal=HUP:nginx"
    command:
    - /.quorate/bin/quorate-sidecar
    - companion
    env:
    - name: QUORATE_MEMORY
      valueFrom:
        resourceFieldRef:
          divisor: "1"
          resource: limits.memory
    - name: B
      valueFrom:
        secretKeyRef:
          key: b
          name: web
    envFrom:
    - configMapRef:
        name: web
    image: nginx
    name: quorate-check
    resources:
      limits:
        memory: 256Mi
      requests:
        cpu: 5m
        memory: 16Mi
    restartPolicy: Always
    securityContext:
      readOnlyRootFilesystem: true
      runAsUser: 0
    volumeMounts:
    - mountPath: /.quorate/files
      name: quorate
      readOnly: true
    - mountPath: /.quorate/bin
      name: quorate-check
      readOnly: true
      subPath: bin
    - mountPath: /.quorate/socket
      name: quorate-check
      subPath: socket
    - mountPath: /var/run/secrets/kubernetes.io/serviceaccount
      name: quorate-check
      readOnly: true
      subPath: empty
    - mountPath: /etc/quorate
      name: quorate-check
      subPath: view
    - mountPath: /etc/nginx/conf.d
      name: quorate-check
      subPath: view/web
    - mountPath: /tmp
      name: quorate-check
      subPath: writable-0
    - mountPath: /var/cache/nginx
      name: quorate-check
      subPath: writable-1
    - mountPath: /srv/
      name: data
      readOnly: true
      subPath: site
    - mountPath: /var/run
      name: data
      subPath: run
    workingDir: /srv
  - args:
    - "--companion=/.quorate/socket/companion"
    - "--companion-checks"
    env:
    - name: POD_NAME
      valueFrom:
        fieldRef:
          fieldPath: metadata.name
    - name: POD_NAMESPACE
      valueFrom:
        fieldRef:
          fieldPath: metadata.namespace
    - name: POD_UID
      valueFrom:
        fieldRef:
          fieldPath: metadata.uid
    - name: NODE_NAME
      valueFrom:
        fieldRef:
          fieldPath: spec.nodeName
    - name: QUORATE_CONFIG
      value: web
    - name: QUORATE_DIRECTORY
      value: /etc/quorate
    - name: QUORATE_LISTEN
      value: "0.0.0.0:8281"
    - name: QUORATE_LOG_FORMAT
      value: text
    - name: QUORATE_STARTED_FILE
      value: /etc/quorate/.started
    - name: QUORATE_NOTIFY_SIGNAL
      value: HUP:nginx
    image: quorate/quorate-sidecar:0.1.0
    imagePullPolicy: IfNotPresent
    lifecycle:
      postStart:
        exec:
          command:
          - /quorate-sidecar
          - "--await-start"
    livenessProbe:
      failureThreshold: 3
      httpGet:
        path: /livez
        port: quorate
      periodSeconds: 30
      timeoutSeconds: 5
    name: quorate-sidecar
    ports:
    - containerPort: 8281
      name: quorate
    readinessProbe:
      failureThreshold: 2
      httpGet:
        path: /readyz
        port: quorate
      periodSeconds: 5
      timeoutSeconds: 5
    resources:
      limits:
        memory: 64Mi
      requests:
        cpu: 5m
        memory: 16Mi
    restartPolicy: Always
    securityContext:
      allowPrivilegeEscalation: false
      capabilities:
        drop:
        - ALL
      readOnlyRootFilesystem: true
      runAsGroup: 65532
      runAsNonRoot: true
      runAsUser: 65532
      seccompProfile:
        type: RuntimeDefault
    terminationMessagePolicy: FallbackToLogsOnError
    volumeMounts:
    - mountPath: /etc/quorate
      name: quorate
    - mountPath: /var/run/secrets/kubernetes.io/serviceaccount
      name: quorate-token
      readOnly: true
    - mountPath: /.quorate/socket
      name: quorate-check
      readOnly: true
      subPath: socket
  - env:
    - name: QUORATE_STARTED
      valueFrom:
        fileKeyRef:
          key: QUORATE_STARTED
          path: ".started"
          volumeName: quorate
    image: busybox
    name: prepare
    volumeMounts:
    - mountPath: /var/run/secrets/kubernetes.io/serviceaccount
      name: quorate-no-token
      readOnly: true
  securityContext:
    fsGroup: 65532
    runAsUser: 1000
  shareProcessNamespace: true
  volumes:
  - emptyDir:
      medium: Memory
      sizeLimit: 32Mi
    name: quorate
  - name: quorate-token
    projected:
      defaultMode: 420
      sources:
      - serviceAccountToken:
          expirationSeconds: 3607
          path: token
      - configMap:
          items:
          - key: ca.crt
            path: ca.crt
          name: kube-root-ca.crt
      - downwardAPI:
          items:
          - fieldRef:
              fieldPath: metadata.namespace
            path: namespace
          - fieldRef:
              fieldPath: metadata.annotations
            path: annotations
  - emptyDir:
      medium: Memory
    name: quorate-check
  - emptyDir:
      medium: Memory
      sizeLimit: 1Mi
    name: quorate-no-token
  - emptyDir: {}
    name: data
  - name: vault
    projected:
      sources:
      - serviceAccountToken:
          audience: vault
          path: token
