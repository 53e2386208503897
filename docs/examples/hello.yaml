# A config with two layers, and three pods that print its file once a second.
# One pod tries a change for 15 s, then half of the pods do, and they must stay healthy.
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata:
  name: hello
spec:
  layers:                                 # each overrides the ones before it
  - {name: defaults, inline: {greeting: hello}}
  - {name: own, configMapRef: {name: hello, optional: true}}
  files:
  - path: app.yaml                        # or .json, .toml, .properties, .env, or a template
  access: {serviceAccounts: [hello]}      # whose pods may read it
  rollout: {stepBakeTime: 15s}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: hello}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: hello
  annotations: {quorate.io/protect: releases}   # stops a bad new image at its canary
spec:
  replicas: 3
  selector: {matchLabels: {app: hello}}
  template:
    metadata:
      labels: {app: hello}
      annotations: {quorate.io/config: hello, quorate.io/watches-files: "true"}
    spec:
      serviceAccountName: hello
      terminationGracePeriodSeconds: 1
      containers:
      - name: app
        image: busybox:1.37
        command: [sh, -c, "while cat /etc/quorate/hello/app.yaml; do sleep 1; done"]
        # An application that works only while its file says hello.
        readinessProbe:
          exec: {command: [grep, hello, /etc/quorate/hello/app.yaml]}
          periodSeconds: 1
          failureThreshold: 1
          timeoutSeconds: 10                # a busy node is slow to start a program
