# The README's first example: a ConfigMap, its config, and three pods that print its file.
apiVersion: v1
kind: ConfigMap
metadata: {name: greeter}
data:
  greeting: hello
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: greeter}
spec:
  filesFrom: [{configMapRef: {name: greeter}}]  # each key becomes a file
  access: {serviceAccounts: [greeter]}          # whose pods may read it
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: greeter}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: greeter}
spec:
  replicas: 3
  selector: {matchLabels: {app: greeter}}
  template:
    metadata:
      labels: {app: greeter}
      annotations:
        quorate.io/config: greeter        # the files appear in /etc/quorate/greeter
        quorate.io/watches-files: "true"  # the application notices a new file by itself
    spec:
      serviceAccountName: greeter
      terminationGracePeriodSeconds: 1
      containers:
      - name: app
        image: busybox:1.37
        command: [sh, -c, "while cat /etc/quorate/greeter/greeting; do echo; sleep 1; done"]
        # An application that works only while its file says hello.
        readinessProbe:
          exec: {command: [grep, hello, /etc/quorate/greeter/greeting]}
          periodSeconds: 1
          failureThreshold: 1
          timeoutSeconds: 10                # a busy node is slow to start a program
