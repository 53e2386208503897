# Hooks by config and file, with credentials. The hidden container has its own user.
apiVersion: v1
kind: Pod
metadata:
  name: hooks-several
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web,db
    quorate.io/containers: web
    quorate.io/notify-signal: |
      web/*.conf, **/*.pem -> HUP:nginx
      db                   -> USR2:php-fpm8.2
    quorate.io/notify-http: |
      https://localhost:9090/-/reload
      db -> http://127.0.0.1:8080/reload?all=1
    quorate.io/notify-credentials: reload
    quorate.io/check-http: https://checker.shop/check
    quorate.io/check-credentials: reload
    quorate.io/notify-delay: 2s
    quorate.io/notify-interval: 1m30s
spec:
  shareProcessNamespace: true
  containers:
  - {name: web, image: nginx, securityContext: {runAsUser: 65532}}
  - {name: exporter, image: exporter}
  volumes:
  - {name: reload, secret: {secretName: reload}}
---
apiVersion: v1
kind: Pod
metadata:
  annotations:
    quorate.io/check-credentials: reload
    quorate.io/check-http: https://checker.shop/check
    quorate.io/config: web,db
    quorate.io/containers: web
    quorate.io/notify-credentials: reload
    quorate.io/notify-delay: 2s
    quorate.io/notify-http: |
      https://localhost:9090/-/reload
      db -> http://127.0.0.1:8080/reload?all=1
    quorate.io/notify-interval: 1m30s
    quorate.io/notify-signal: |
      web/*.conf, **/*.pem -> HUP:nginx
      db                   -> USR2:php-fpm8.2
  labels:
    app: web
    quorate.io/inject: "true"
  name: hooks-several
spec:
  containers:
  - image: nginx
    name: web
    securityContext:
      runAsUser: 65532
    volumeMounts:
    - mountPath: /etc/quorate
      name: quorate
      readOnly: true
  - image: exporter
    name: exporter
    volumeMounts:
    - mountPath: /var/run/secrets/kubernetes.io/serviceaccount
      name: quorate-no-token
      readOnly: true
  initContainers:
  - env:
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
    - name: QUORATE_CHECK_CREDENTIALS
      value: /var/run/secrets/quorate.io/check-credentials
    - name: QUORATE_NOTIFY_CREDENTIALS
      value: /var/run/secrets/quorate.io/notify-credentials
    - name: QUORATE_CHECK_HTTP
      value: https://checker.shop/check
    - name: QUORATE_NOTIFY_HTTP
      value: |
        https://localhost:9090/-/reload
        db -> http://127.0.0.1:8080/reload?all=1
    - name: QUORATE_NOTIFY_SIGNAL
      value: |
        web/*.conf, **/*.pem -> HUP:nginx
        db                   -> USR2:php-fpm8.2
    - name: QUORATE_NOTIFY_DELAY
      value: 2s
    - name: QUORATE_NOTIFY_INTERVAL
      value: 1m30s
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
    - mountPath: /var/run/secrets/quorate.io/check-credentials
      name: reload
      readOnly: true
    - mountPath: /var/run/secrets/quorate.io/notify-credentials
      name: reload
      readOnly: true
  securityContext:
    fsGroup: 65532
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
      sizeLimit: 1Mi
    name: quorate-no-token
  - name: reload
    secret:
      secretName: reload
