{{- $isRedis := eq .Values.kind "StatefulSet" }}
apiVersion: v1
kind: ConfigMap
metadata: {name: web}
data:
  web.conf: |
    {{- if $isRedis }}
    save ""
    requirepass made-up
    {{ .Values.line }}
    {{- else }}
    server {
      listen 8080;
      access_log /dev/stdout;
      error_log /dev/stderr;
      location = /ready { access_log off; return 200; }
      location / { {{ .Values.line }} }
    }
    {{- end }}
---
apiVersion: v1
kind: Service
metadata: {name: primary}
spec:
  selector: {statefulset.kubernetes.io/pod-name: web-0}
  ports: [{port: 6379}]
---
apiVersion: apps/v1
kind: {{ .Values.kind }}
metadata:
  name: web
  annotations: {quorate.io/protect: {{ quote .Values.protect }}}
spec:
  {{- if $isRedis }}
  replicas: 3
  {{- end }}
  selector: {matchLabels: {app: web}}
  template:
    metadata:
      labels: {app: web}
      {{- if .Values.checksum }}
      annotations: {checksum/config: {{ sha256sum .Values.line }}}
      {{- end }}
    spec:
      terminationGracePeriodSeconds: 1
      tolerations: [{key: spare, operator: Exists}]
      containers:
      - name: app
        image: localhost/servers:1
        volumeMounts: [{name: config, mountPath: /etc/nginx/conf.d}]
        {{- if $isRedis }}
        command:
        - sh
        - -c
        - |
          [ $HOSTNAME = web-0 ] || role="--replicaof $PRIMARY_SERVICE_HOST 6379"
          exec redis-server /etc/nginx/conf.d/web.conf --dir /tmp $role
        readinessProbe: {tcpSocket: {port: 6379}, periodSeconds: 2, timeoutSeconds: 5}
        {{- else }}
        command:
        - sh
        - -c
        - |
          while sleep 1; do busybox wget -qO- 127.0.0.1:8080/work; done >/dev/null 2>&1 &
          exec nginx -g 'daemon off;'
        readinessProbe: {httpGet: {path: /ready, port: 8080}, periodSeconds: 2, timeoutSeconds: 5}
        {{- end }}
      volumes: [{name: config, configMap: {name: web}}]
