# An application that mounts a ConfigMap. docs/reference/plugin.md moves it to a DistributedConfig.
apiVersion: v1
kind: ConfigMap
metadata:
  name: web
data:
  default.conf: |
    server { listen 8080; }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      containers:
      - name: web
        image: shop/web
        volumeMounts:
        - {name: config, mountPath: /etc/nginx/conf.d}
      - name: logs
        image: shop/logs
      volumes:
      - name: config
        configMap: {name: web}
