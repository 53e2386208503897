# Suitable for a namespace that enforces restricted.
apiVersion: v1
kind: Pod
metadata:
  name: security-context
  labels: {app: web, quorate.io/inject: "true"}
  annotations:
    quorate.io/config: web
spec:
  securityContext:
    runAsNonRoot: true
    runAsUser: 1000
    seccompProfile: {type: RuntimeDefault}
  containers:
  - name: web
    image: nginx
    securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
---
[]
