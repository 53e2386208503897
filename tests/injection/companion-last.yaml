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
apiVersion: v1
kind: Pod
metadata:
  annotations:
    quorate.io/check-container: proxy
    quorate.io/check-memory: 1Gi
    quorate.io/config: web
    quorate.io/cpu-limit: 5m
    quorate.io/memory-request: 64Mi
    quorate.io/notify-command: "web/*.conf -> reload now"
    quorate.io/notify-failure: retry
    quorate.io/order: last
  labels:
    app: web
    quorate.io/inject: "true"
  name: companion-last
spec:
  containers:
  - image: nginx
    name: web
    volumeMounts:
    - mountPath: /etc/quorate
      name: quorate
      readOnly: true
  initContainers:
  - image: proxy:1
    imagePullPolicy: Never
    name: proxy
    restartPolicy: Always
    volumeMounts:
    - mountPath: /etc/quorate
      name: quorate
      readOnly: true
  - args:
    - install-companion
    - /.quorate/bin/quorate-sidecar
    image: quorate/quorate-sidecar:0.1.0
    imagePullPolicy: IfNotPresent
    name: quorate-install
    resources:
      limits:
        cpu: 5m
        memory: 1Gi
      requests:
        cpu: 5m
        memory: 1Gi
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
    - "--notify-command=web/*.conf -> reload now"
    command:
    - /.quorate/bin/quorate-sidecar
    - companion
    env:
    - name: QUORATE_MEMORY
      valueFrom:
        resourceFieldRef:
          divisor: "1"
          resource: limits.memory
    image: proxy:1
    imagePullPolicy: Never
    name: quorate-check
    resources:
      limits:
        cpu: 5m
        memory: 1Gi
      requests:
        cpu: 5m
        memory: 1Gi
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
  - args:
    - "--companion=/.quorate/socket/companion"
    - "--notify-command=web/*.conf -> reload now"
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
    - name: QUORATE_NOTIFY_FAILURE
      value: retry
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
        cpu: 5m
        memory: 64Mi
      requests:
        cpu: 5m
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
    - mountPath: /.quorate/socket
      name: quorate-check
      readOnly: true
      subPath: socket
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
