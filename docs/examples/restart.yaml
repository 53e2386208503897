# An application that reads its file and its variables only when it starts: docs/config/workloads.md.
# Needs the chart's values workloads.enabled and outputs.enabled.
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata:
  name: web
spec:
  layers:
  - {name: defaults, inline: {greeting: hello}}
  files:
  - path: app.yaml
  - path: app.env
  access: {serviceAccounts: [web]}
  selector: {matchLabels: {app: web}}
  outputs:
  - {kind: ConfigMap, name: web-env, variablesFrom: app.env}
  restart: {settleTime: 1s}
  revisionHistoryLimit: 1                 # and those that ReplicaSets pin
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: web}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  annotations: {quorate.io/restart-on: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata:
      labels: {app: web}
      annotations: {quorate.io/config: web}
    spec:
      serviceAccountName: web
      terminationGracePeriodSeconds: 1
      containers:
      - name: app
        image: busybox:1.37
        command: [sh, -c, "echo $GREETING, $(cat /etc/quorate/web/app.yaml); exec sleep 86400"]
        envFrom:
        - configMapRef: {name: web-env}
