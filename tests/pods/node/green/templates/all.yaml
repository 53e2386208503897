apiVersion: v1
kind: ConfigMap
metadata: {name: web}
data: {WORKERS: {{ quote .Values.workers }}}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: migration
  annotations: {helm.sh/hook: pre-upgrade}
spec:
  template:
    spec:
      restartPolicy: Never
      containers: [{name: app, image: {{ .Values.image }}, command: [sleep, "2"]}]
{{- range list "api" "web" }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ . }}
  annotations: {quorate.io/protect: "true", quorate.io/bake-time: 10s}
spec:
  replicas: 2
  selector: {matchLabels: {app: {{ . }}}}
  template:
    metadata: {labels: {app: {{ . }}, serves: "true"}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: app
        image: {{ $.Values.image }}
        command: [sh, -ec, 'test "$WORKERS" -gt 0; exec httpd -f -p 8080']
        envFrom: [{configMapRef: {name: web}}]
        readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 2, timeoutSeconds: 5}
{{- end }}
