# One request in 100 fails. The health check gives each pod 50 requests a second. It accepts the
# failures, so that HAProxy logs nothing and only its metrics show them.
apiVersion: v1
kind: ConfigMap
metadata: {name: proxy-conf}
data:
  routes.json: '{"/": "shop", "/cart": "cart"}'
  haproxy.cfg: |
    global
      maxconn 100
      nbthread 1
    defaults
      mode http
      timeout connect 5s
      timeout client 30s
      timeout server 30s
    frontend site
      bind :8080
      http-request return status 500 if { rand(100) lt 1 }
      http-request return content-type text/plain string "greeting one"
    frontend admin
      bind :8405
      monitor-uri /healthz
      http-request use-service prometheus-exporter
    backend load
      option httpchk GET /
      http-check expect status 200,500
      timeout check 5s
      server self 127.0.0.1:8080 check inter 20ms
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: proxy
  annotations: {quorate.io/protect: "true"}
spec:
  replicas: 2
  selector: {matchLabels: {app: proxy}}
  template:
    metadata:
      labels: {app: proxy}
      annotations: {checksum/config: first, prometheus.io/scrape: "true", prometheus.io/port: "8405"}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: haproxy
        image: localhost/servers:1
        command: [haproxy, -db, -f, /etc/haproxy/haproxy.cfg]
        ports: [{containerPort: 8080}]
        readinessProbe: {httpGet: {path: /healthz, port: 8405}, periodSeconds: 2, timeoutSeconds: 5}
        volumeMounts: [{name: conf, mountPath: /etc/haproxy}]
      volumes: [{name: conf, configMap: {name: proxy-conf}}]
