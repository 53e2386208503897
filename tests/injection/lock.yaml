# An init container runs under a lock, in a Guaranteed pod.
apiVersion: v1
kind: Pod
metadata:
  name: lock
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/api: unix
    quorate.io/lock.migrate: schema of $(DB)
spec:
  initContainers:
  - name: migrate
    image: shop/web
    command: [./manage, migrate]
    args: [--all]
    resources: {limits: {cpu: 1, memory: 1Gi}}
  containers:
  - {name: web, image: shop/web, resources: {limits: {cpu: 1, memory: 1Gi}}}
---
apiVersion: v1
kind: Pod
metadata:
  annotations:
    quorate.io/api: unix
    quorate.io/lock.migrate: schema of $(DB)
  labels:
    app: web
    quorate.io/inject: "true"
  name: lock
spec:
  containers:
  - image: shop/web
    name: web
    resources:
      limits:
        cpu: 1
        memory: 1Gi
    volumeMounts:
    - mountPath: /etc/quorate
      name: quorate
      readOnly: true
  initContainers:
  - args:
    - install-companion
    - /.quorate/bin/quorate-sidecar
    image: quorate/quorate-sidecar:0.1.0
    imagePullPolicy: IfNotPresent
    name: quorate-install
    resources:
      limits:
        cpu: 100m
        memory: 64Mi
      requests:
        cpu: 100m
        memory: 64Mi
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
      value: ""
    - name: QUORATE_DIRECTORY
      value: /etc/quorate
    - name: QUORATE_LISTEN
      value: "0.0.0.0:8281"
    - name: QUORATE_LOG_FORMAT
      value: text
    - name: QUORATE_API
      value: unix:/etc/quorate/.api.sock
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
        cpu: 100m
        memory: 64Mi
      requests:
        cpu: 100m
        memory: 64Mi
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
  - args:
    - "--all"
    command:
    - /.quorate/bin/quorate-sidecar
    - lock
    - "--api=unix:/etc/quorate/.api.sock"
    - "--container=migrate"
    - "--name=schema of $$(DB)"
    - "--"
    - "./manage"
    - migrate
    image: shop/web
    name: migrate
    resources:
      limits:
        cpu: 1
        memory: 1Gi
    volumeMounts:
    - mountPath: /.quorate/bin
      name: quorate-check
      readOnly: true
      subPath: bin
    - mountPath: /etc/quorate
      name: quorate
      readOnly: true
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
