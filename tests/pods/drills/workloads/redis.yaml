apiVersion: v1
kind: ConfigMap
metadata: {name: redis-conf}
data:
  redis.conf: |
    save ""
    maxmemory-policy allkeys-lru
---
apiVersion: v1
kind: Secret
metadata: {name: redis-password}
stringData: {password: made-up-one}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: redis
  annotations: {quorate.io/protect: "true"}
spec:
  replicas: 1
  selector: {matchLabels: {app: redis}}
  template:
    metadata:
      labels: {app: redis}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: redis
        image: localhost/servers:1
        command: [redis-server, /etc/redis/redis.conf, --requirepass, $(PASSWORD)]
        env: [{name: PASSWORD, valueFrom: {secretKeyRef: {name: redis-password, key: password}}}]
        ports: [{containerPort: 6379}]
        # As in public charts, the server reads the password once, and the probe each time.
        readinessProbe:
          exec:
            command:
            - sh
            - -c
            - REDISCLI_AUTH=$(busybox cat /etc/secret/password) redis-cli ping | grep -q PONG
          periodSeconds: 2
          timeoutSeconds: 5
        volumeMounts: [{name: conf, mountPath: /etc/redis}, {name: secret, mountPath: /etc/secret}]
      volumes:
      - {name: conf, configMap: {name: redis-conf}}
      - {name: secret, projected: {sources: [{secret: {name: redis-password}}]}}
