apiVersion: v1
kind: ConfigMap
metadata: {name: httpd-env}
data: {GREETING: one, FOLDER: site, SHORT_LIVED: nobody}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: httpd
  annotations: {quorate.io/protect: "true"}
spec:
  replicas: 3
  selector: {matchLabels: {app: httpd}}
  template:
    metadata:
      labels: {app: httpd}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: httpd
        image: localhost/busybox:1
        command:
        - sh
        - -ec
        - |
          # It needs its database to start, and one pod can be made to crash after a while.
          [ ! -e /database/away ]
          echo greeting $GREETING >/www/index.html
          [ $HOSTNAME = $SHORT_LIVED ] || exec httpd -f -p 8080 -h /www
          httpd -p 8080 -h /www
          sleep 20
          exit 1
        envFrom: [{configMapRef: {name: httpd-env}}]
        env: [{name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}]
        ports: [{containerPort: 8080}]
        readinessProbe: {httpGet: {path: /, port: 8080}, periodSeconds: 2, timeoutSeconds: 5}
        volumeMounts:
        - {name: www, mountPath: /www, subPathExpr: $(FOLDER)}
        - {name: database, mountPath: /database, subPathExpr: $(NAMESPACE)}
      volumes:
      - {name: www, emptyDir: {}}
      # The node's /run is its own, and ends with it.
      - {name: database, hostPath: {path: /run/drills, type: DirectoryOrCreate}}
