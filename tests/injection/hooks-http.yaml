# The check calls another pod, and the notification calls this one.
apiVersion: v1
kind: Pod
metadata:
  name: hooks-http
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
    quorate.io/check-http: http://checker.shop.svc:8080/check?strict=1
    quorate.io/notify-http: http://[::1]:8080/-/reload
    quorate.io/hook-timeout: 2m30s
spec:
  containers:
  - {name: web, image: nginx}
---
- op: add
  path: /spec/initContainers/0/env/-
  value: {name: QUORATE_CHECK_HTTP, value: "http://checker.shop.svc:8080/check?strict=1"}
- op: add
  path: /spec/initContainers/0/env/-
  value: {name: QUORATE_NOTIFY_HTTP, value: "http://[::1]:8080/-/reload"}
- {op: add, path: /spec/initContainers/0/env/-, value: {name: QUORATE_HOOK_TIMEOUT, value: "2m30s"}}
