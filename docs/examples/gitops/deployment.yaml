apiVersion: apps/v1
kind: Deployment
metadata:
  name: orders
  annotations: {quorate.io/protect: "true", quorate.io/bake-time: 10s}
spec:
  replicas: 2
  selector: {matchLabels: {app: orders}}
  template:
    metadata: {labels: {app: orders}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: app
        image: busybox:1.37
        # It crashes unless THREADS is a number.
        command: [sh, -ec, 'test "$THREADS" -gt 0; exec httpd -f -p 8080']
        envFrom: [{configMapRef: {name: orders}}]
        readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 2}
