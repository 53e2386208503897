# A worker without a probe or metrics, which takes two jobs a second from a queue that wants a
# login. For the client of the drills, it answers a request only while its last job has succeeded.
apiVersion: v1
kind: ConfigMap
metadata: {name: worker}
data: {login: "worker:made-up"}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: worker}
spec:
  filesFrom: [{configMapRef: {name: worker}}]
  access: {serviceAccounts: [default]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: worker}
spec:
  replicas: 3
  selector: {matchLabels: {app: worker}}
  template:
    metadata:
      labels: {app: worker}
      annotations: {quorate.io/config: worker, quorate.io/watches-files: "true"}
    spec:
      containers:
      - name: worker
        command:
        - sh
        - -c
        - |
          busybox mkdir -p /tmp/queue /tmp/results; cd /tmp
          echo job >queue/next; echo /:worker:made-up >queue.conf; echo done >results/index.html
          busybox httpd -p 127.0.0.1:9000 -h queue -c /tmp/queue.conf
          busybox httpd -p 8080 -h results
          while busybox sleep 0.5; do
            login=$(busybox cat /etc/quorate/worker/login)
            if said=$(busybox wget -qO- "http://$login@127.0.0.1:9000/next" 2>&1)
            then echo "INFO a job is done"; echo done >results/index.html
            else echo "ERROR cannot take a job: $said"; busybox rm -f results/index.html; fi
          done
