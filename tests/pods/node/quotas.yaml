{apiVersion: v1, kind: ConfigMap, metadata: {name: web}, data: {MODE: good}}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  annotations: {quorate.io/protect: "true", quorate.io/bake-time: 25s}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: app
        image: localhost/busybox:1
        # It reads its mode at its start. With a bad one, it stops answering after 10 s.
        command:
        - sh
        - -c
        - |
          mkdir /www; touch /www/ok; httpd -p 8080 -h /www
          [ $MODE = bad ] && sleep 10 && rm /www/ok
          exec sleep 86400
        envFrom: [{configMapRef: {name: web}}]
        readinessProbe:
          {httpGet: {path: /ok, port: 8080}, periodSeconds: 2, failureThreshold: 2, timeoutSeconds: 10}
