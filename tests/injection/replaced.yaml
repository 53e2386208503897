# Volumes are replaced where they are. No container gets more than it had, and no fsGroup is added.
apiVersion: v1
kind: Pod
metadata:
  name: replaced
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web,tls
    quorate.io/volume.web: settings, scripts
    quorate.io/volume.tls: key
    quorate.io/watches-files: "true"
spec:
  initContainers:
  - {name: prepare, image: busybox, volumeMounts: [{name: scripts, mountPath: /scripts}]}
  containers:
  - name: web
    image: nginx
    volumeMounts:
    - {name: settings, mountPath: /etc/web/}
    - {name: key, mountPath: /etc/web/tls, readOnly: true}
    - {name: settings, mountPath: /etc/web.conf, subPath: web.conf}
  - name: exporter
    image: exporter
    volumeMounts:
    - {name: settings, mountPath: /web.conf, subPath: web.conf}
    - {name: settings, mountPath: /own.conf, subPathExpr: $(NAME).conf}
    - {name: other, mountPath: /other}
  volumes:
  - {name: settings, configMap: {name: web}}
  - {name: other, secret: {secretName: other, defaultMode: 256}}
  - name: scripts
    configMap:
      name: web
      defaultMode: 493
      items: [{key: run, path: bin/$(run).sh}, {key: notes, path: notes, mode: 292}]
  - {name: key, secret: {secretName: tls, defaultMode: 256, optional: true}}
---
apiVersion: v1
kind: Pod
metadata:
  annotations:
    quorate.io/config: web,tls
    quorate.io/volume.tls: key
    quorate.io/volume.web: settings, scripts
    quorate.io/watches-files: "true"
  labels:
    app: web
    quorate.io/inject: "true"
  name: replaced
spec:
  containers:
  - image: nginx
    name: web
    volumeMounts:
    - mountPath: /etc/web/
      name: settings
      readOnly: true
      subPath: files
    - mountPath: /etc/web/tls
      name: key
      readOnly: true
      subPath: files
    - mountPath: /etc/web.conf
      name: settings
      readOnly: true
      subPath: files/web.conf
  - image: exporter
    name: exporter
    volumeMounts:
    - mountPath: /web.conf
      name: settings
      readOnly: true
      subPath: files/web.conf
    - mountPath: /own.conf
      name: settings
      readOnly: true
      subPathExpr: files/$(NAME).conf
    - mountPath: /other
      name: other
  initContainers:
  - args:
    - "--volume=key:tls:256:optional"
    - "--volume=settings:web:420"
    - "--volume-mount-point=settings:tls"
    - "--volume-sub-path=settings:web.conf"
    - "--volume=scripts:web:493"
    - "--volume-item=scripts:run:493:bin/$$(run).sh"
    - "--volume-item=scripts:notes:292:notes"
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
    - mountPath: /.quorate/volumes/key
      name: key
    - mountPath: /.quorate/volumes/settings
      name: settings
    - mountPath: /.quorate/volumes/scripts
      name: scripts
  - image: busybox
    name: prepare
    volumeMounts:
    - mountPath: /scripts
      name: scripts
      readOnly: true
      subPath: files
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
      sizeLimit: 32Mi
    name: settings
  - name: other
    secret:
      defaultMode: 256
      secretName: other
  - emptyDir:
      medium: Memory
      sizeLimit: 32Mi
    name: scripts
  - emptyDir:
      medium: Memory
      sizeLimit: 32Mi
    name: key
