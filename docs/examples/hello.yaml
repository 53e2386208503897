# The README's first example: a config, and three pods that print its file once a second.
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
  access: {serviceAccounts: [default]}    # whose pods may read it
  selector: {matchLabels: {app: hello}}
  rollout:                                # one pod tries a change for 15 s, and must stay healthy
    strategy: Canary
    steps: [{pods: 1, bakeTime: 15s}]
    gates: [{name: ready, podsReady: {}}]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: hello
spec:
  replicas: 3
  selector: {matchLabels: {app: hello}}
  template:
    metadata:
      labels: {app: hello, quorate.io/inject: "true"}
      annotations: {quorate.io/config: hello, quorate.io/watches-files: "true"}
    spec:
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
