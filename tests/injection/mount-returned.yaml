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
apiVersion: v1
kind: Pod
metadata:
  annotations:
    quorate.io/check-command: nginx -t
    quorate.io/check-container: web
    quorate.io/config: web,tls
    quorate.io/containers: web
    quorate.io/group-as: supplementalGroups
    quorate.io/mount.tls: /tls
    quorate.io/mount.web: /conf
  labels:
    app: web
    quorate.io/inject: "true"
  name: mount-returned
spec:
  containers:
  - image: nginx
    name: web
    volumeMounts:
    - mountPath: /etc/quorate
      name: quorate
      readOnly: true
    - mountPath: /tls
      name: quorate
      readOnly: true
      subPath: tls
    - mountPath: /conf
      name: quorate
      readOnly: true
      subPath: web
    - mountPath: /data
      name: data
  - image: busybox
    name: other
    volumeMounts:
    - mountPath: /var/run/secrets/kubernetes.io/serviceaccount
      name: quorate-no-token
      readOnly: true
    - mountPath: /conf
      name: conf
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
    - mountPath: /tls
      name: quorate-check
      subPath: view/tls
    - mountPath: /conf
      name: quorate-check
      subPath: view/web
    - mountPath: /data
      name: data
      readOnly: true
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
      value: web,tls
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
  securityContext:
    supplementalGroups:
    - 65532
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
  - configMap:
      name: web
    name: conf
  - emptyDir: {}
    name: data
  - name: tls
    secret:
      secretName: tls
