# Hooks by config and file, with credentials. The hidden container has its own user.
apiVersion: v1
kind: Pod
metadata:
  name: hooks-several
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web,db
    quorate.io/containers: web
    quorate.io/notify-signal: |
      web/*.conf, **/*.pem -> HUP:nginx
      db                   -> USR2:php-fpm8.2
    quorate.io/notify-http: |
      https://localhost:9090/-/reload
      db -> http://127.0.0.1:8080/reload?all=1
    quorate.io/notify-credentials: reload
    quorate.io/check-http: https://checker.shop/check
    quorate.io/check-credentials: reload
    quorate.io/notify-delay: 2s
    quorate.io/notify-interval: 1m30s
spec:
  shareProcessNamespace: true
  containers:
  - {name: web, image: nginx, securityContext: {runAsUser: 65532}}
  - {name: exporter, image: exporter}
  volumes:
  - {name: reload, secret: {secretName: reload}}
---
- {op: remove, path: /spec/containers/1/volumeMounts/0}
- op: add
  path: /spec/containers/1/volumeMounts/-
  value:
    name: quorate-no-token
    mountPath: /var/run/secrets/kubernetes.io/serviceaccount
    readOnly: true
- {op: replace, path: /spec/initContainers/0/env/4/value, value: "web,db"}
- op: add
  path: /spec/initContainers/0/env/-
  value: {name: QUORATE_CHECK_CREDENTIALS, value: /var/run/secrets/quorate.io/check-credentials}
- op: add
  path: /spec/initContainers/0/env/-
  value: {name: QUORATE_NOTIFY_CREDENTIALS, value: /var/run/secrets/quorate.io/notify-credentials}
- op: add
  path: /spec/initContainers/0/env/-
  value: {name: QUORATE_CHECK_HTTP, value: "https://checker.shop/check"}
- op: add
  path: /spec/initContainers/0/env/-
  value:
    name: QUORATE_NOTIFY_HTTP
    value: "https://localhost:9090/-/reload\ndb -> http://127.0.0.1:8080/reload?all=1\n"
- op: add
  path: /spec/initContainers/0/env/-
  value:
    name: QUORATE_NOTIFY_SIGNAL
    value: "web/*.conf, **/*.pem -> HUP:nginx\ndb                   -> USR2:php-fpm8.2\n"
- {op: add, path: /spec/initContainers/0/env/-, value: {name: QUORATE_NOTIFY_DELAY, value: "2s"}}
- op: add
  path: /spec/initContainers/0/env/-
  value: {name: QUORATE_NOTIFY_INTERVAL, value: "1m30s"}
- op: add
  path: /spec/initContainers/0/volumeMounts/-
  value: {name: reload, mountPath: /var/run/secrets/quorate.io/check-credentials, readOnly: true}
- op: add
  path: /spec/initContainers/0/volumeMounts/-
  value: {name: reload, mountPath: /var/run/secrets/quorate.io/notify-credentials, readOnly: true}
- op: add
  path: /spec/volumes/2
  value: {name: quorate-no-token, emptyDir: {medium: Memory, sizeLimit: "1Mi"}}
