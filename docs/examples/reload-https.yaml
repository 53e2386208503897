# Reloads a Prometheus that requires TLS and a password. It needs the config web with the file
# prometheus.yml, the account web with access to it, and two Secrets:
#   reload: username, password and ca.crt, for the sidecar
#   server: web.yml, and the certificate and key that it names
apiVersion: v1
kind: Pod
metadata:
  name: prometheus
  annotations:
    quorate.io/config: web
    quorate.io/notify-http: https://localhost:9090/-/reload
    quorate.io/notify-credentials: reload
    quorate.io/notify-delay: 1s
spec:
  serviceAccountName: web
  containers:
  - name: prometheus
    image: prom/prometheus
    args:
    - --config.file=/etc/quorate/web/prometheus.yml
    - --web.config.file=/etc/server/web.yml
    - --web.enable-lifecycle
    volumeMounts:
    - {name: server, mountPath: /etc/server}
  volumes:
  - {name: reload, secret: {secretName: reload}}
  - {name: server, secret: {secretName: server}}
