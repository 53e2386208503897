apiVersion: v1
kind: ConfigMap
metadata: {name: web-env}
data: {GREETING: one, CURRENCY: EUR, POOL: "5", LIFETIME: "0"}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  annotations: {quorate.io/protect: "true"}
spec:
  replicas: 3
  strategy: {type: RollingUpdate}
  selector: {matchLabels: {app: web}}
  template:
    metadata:
      labels: {app: web}
      annotations: {checksum/config: first}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: gunicorn
        image: localhost/gunicorn:1
        command: [/usr/bin/gunicorn, --preload, --bind=0.0.0.0:8080, --chdir=/app, shop]
        envFrom: [{configMapRef: {name: web-env}}]
        ports: [{containerPort: 8080}]
        readinessProbe: {httpGet: {path: /healthz, port: 8080}, periodSeconds: 2, timeoutSeconds: 5}
