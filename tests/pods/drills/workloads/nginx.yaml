apiVersion: v1
kind: ConfigMap
metadata: {name: edge-site}
data:
  site.conf: |
    server {
      listen 8080;
      location / { return 200 "greeting one"; }
    }
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: edge
  annotations: {quorate.io/protect: "true"}
spec:
  selector: {matchLabels: {app: edge}}
  template:
    metadata:
      labels: {app: edge}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: nginx
        image: localhost/servers:1
        command: [nginx, -g, daemon off;]
        ports: [{containerPort: 8080}]
        readinessProbe: {httpGet: {path: /, port: 8080}, periodSeconds: 2, timeoutSeconds: 5}
        volumeMounts: [{name: site, mountPath: /etc/nginx/conf.d/site.conf, subPath: site.conf}]
      volumes: [{name: site, configMap: {name: edge-site}}]
