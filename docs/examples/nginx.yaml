# An unchanged nginx image gets its files where it looks for them, and reloads when a *.conf
# changes. The exporter beside it sees none of them.
apiVersion: v1
kind: Secret
metadata: {name: site}
stringData: {password: made-up}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: site}
spec:
  layers:
  - {name: base, inline: {value: 1}}
  files:
  - path: site.conf
    template: |
      server { listen 8080; return 200 "{{ value }}"; }
  - {path: password, secretKeyRef: {name: site, key: password}}
  access: {serviceAccounts: [web]}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: web}
---
apiVersion: v1
kind: Pod
metadata:
  name: nginx
  annotations:
    quorate.io/config: site
    quorate.io/mount.site: /etc/nginx/conf.d
    quorate.io/containers: nginx
    quorate.io/notify-signal: site/*.conf -> HUP:nginx
    quorate.io/notify-interval: 5s
    quorate.io/user: "101"
spec:
  serviceAccountName: web
  shareProcessNamespace: true
  containers:
  - name: nginx
    image: nginxinc/nginx-unprivileged
    securityContext: {runAsUser: 101}
  - name: exporter
    image: nginx/nginx-prometheus-exporter
    securityContext: {runAsUser: 1001}
