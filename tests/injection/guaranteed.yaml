# Equal amounts in different forms. The pod stays Guaranteed, with its companion too.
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
      requests: {cpu: 0.1, memory: "1073741824"}
      limits: {cpu: 100m, memory: 1Gi}
---
apiVersion: v1
kind: Pod
metadata:
  annotations:
    quorate.io/check-command: nginx -t
    quorate.io/check-container: web
    quorate.io/config: web
    quorate.io/memory-limit: 80Mi
  labels:
    app: web
    quorate.io/inject: "true"
  name: guaranteed
spec:
  containers:
  - image: nginx
    name: web
    resources:
      limits:
        cpu: 100m
        memory: 1Gi
      requests:
        cpu: 0.1
        memory: "1073741824"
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
        memory: 256Mi
      requests:
        cpu: 100m
        memory: 256Mi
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
        cpu: 100m
        memory: 256Mi
      requests:
        cpu: 100m
        memory: 256Mi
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
        memory: 80Mi
      requests:
        cpu: 100m
        memory: 80Mi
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
