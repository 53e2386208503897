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
apiVersion: v1
kind: Pod
metadata:
  annotations:
    quorate.io/check-command: nginx -t
    quorate.io/check-container: web
    quorate.io/check-writable: /etc/nginx/conf.d/cache
    quorate.io/config: web,db
    quorate.io/group-as: fsGroup
    quorate.io/volume.web: settings
  labels:
    app: web
    quorate.io/inject: "true"
  name: replaced-companion
spec:
  containers:
  - image: nginx
    name: web
    securityContext:
      runAsUser: 0
    volumeMounts:
    - mountPath: /etc/quorate
      name: quorate
      readOnly: true
    - mountPath: /etc/nginx/conf.d
      name: settings
      readOnly: true
      subPath: files
    - mountPath: /etc/nginx/nginx.conf
      name: settings
      readOnly: true
      subPath: files/nginx.conf
    - mountPath: /data
      name: data
  initContainers:
  - args:
    - install-companion
    - /.quorate/bin/quorate-sidecar
    - "--volume=settings:web:420"
    - "--volume-mount-point=settings:cache"
    - "--volume-sub-path=settings:nginx.conf"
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
    - mountPath: /.quorate/checked
      name: quorate-check
      subPath: volumes
  - args:
    - "--socket=/.quorate/socket/companion"
    - "--files=/.quorate/files"
    - "--view=/etc/quorate"
    - "--memory=$(QUORATE_MEMORY)"
    - "--check-command=nginx -t"
    command:
    - /.quorate/bin/quorate-sidecar
    - companion
    env:
    - name: QUORATE_MEMORY
      valueFrom:
        resourceFieldRef:
          divisor: "1"
          resource: limits.memory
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
    - mountPath: /etc/nginx/conf.d/cache
      name: quorate-check
      subPath: writable-0
    - mountPath: /etc/nginx/conf.d
      name: quorate-check
      readOnly: true
      subPath: volumes/settings
    - mountPath: /etc/nginx/nginx.conf
      name: quorate-check
      readOnly: true
      subPath: volumes/settings/nginx.conf
    - mountPath: /data
      name: data
      readOnly: true
  - args:
    - "--companion=/.quorate/socket/companion"
    - "--companion-checks"
    - "--volume=settings:web:420"
    - "--volume-mount-point=settings:cache"
    - "--volume-sub-path=settings:nginx.conf"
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
      value: web,db
    - name: QUORATE_DIRECTORY
      value: /etc/quorate
    - name: QUORATE_LISTEN
      value: "0.0.0.0:8281"
    - name: QUORATE_LOG_FORMAT
      value: text
    image: quorate/quorate-sidecar:0.1.0
    imagePullPolicy: IfNotPresent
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
    startupProbe:
      exec:
        command:
        - /quorate-sidecar
        - probe
      failureThreshold: 600
      periodSeconds: 1
      timeoutSeconds: 30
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
    - mountPath: /.quorate/checked
      name: quorate-check
      subPath: volumes
    - mountPath: /.quorate/volumes/settings
      name: settings
  securityContext:
    fsGroup: 65532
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
      sizeLimit: 32Mi
    name: settings
  - name: data
    persistentVolumeClaim:
      claimName: data
