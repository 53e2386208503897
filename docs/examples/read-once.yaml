# The example of docs/guides/read-once.md: layers for an application that reads them only once.
apiVersion: v1
kind: ConfigMap
metadata:
  name: report-settings
data:
  threads: "4"
---
apiVersion: v1
kind: Secret
metadata:
  name: report-database
stringData:
  password: made-up
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata:
  name: report
spec:
  layers:
  - {name: defaults, inline: {env: {region: eu, threads: "1"}, database: {host: db}}}
  - {name: own, configMapRef: {name: report-settings}, at: /env}
  - {name: login, secretRef: {name: report-database}, at: /database}
  files:
  - {path: app.env, from: /env}
  - {path: database.yaml, from: /database}
  outputs:
  - {kind: ConfigMap, name: report-env, variablesFrom: app.env}
  - {kind: Secret, name: report-files, files: [{path: database.yaml}]}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: report
  annotations:
    quorate.io/protect: "true"
    quorate.io/bake-time: 10s
spec:
  replicas: 2
  selector: {matchLabels: {app: report}}
  template:
    metadata:
      labels: {app: report}
    spec:
      terminationGracePeriodSeconds: 1
      volumes: [{name: files, secret: {secretName: report-files}}]
      containers:
      - name: app
        image: busybox:1.37
        # An application that reads a number and a file when it starts, and exits without them.
        command: [sh, -c, '[ "$THREADS" -gt 0 ] && grep -q password /config/database.yaml && exec sleep 86400']
        envFrom: [{configMapRef: {name: report-env}}]
        volumeMounts: [{name: files, mountPath: /config}]
        readinessProbe:
          exec: {command: [pidof, sleep]}
          periodSeconds: 2
          timeoutSeconds: 10                # a busy node is slow to start a program
