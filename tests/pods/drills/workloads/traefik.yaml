# With an unknown field in its file, Traefik starts without routes, and still passes its probe.
apiVersion: v1
kind: ConfigMap
metadata: {name: edge-routes}
data:
  routes.yml: |
    http:
      routers:
        shop: {rule: "PathPrefix(`/`)", entryPoints: [web], middlewares: [path, greet], service: shop}
      middlewares:
        path: {replacePath: {path: /ping}}
        greet: {headers: {customResponseHeaders: {Greeting: greeting one}}}
      services:
        shop:
          loadBalancer: {servers: [{url: "http://127.0.0.1:8082"}]}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: edge
  annotations: {quorate.io/protect: "true"}
spec:
  replicas: 2
  selector: {matchLabels: {app: edge}}
  template:
    metadata:
      labels: {app: edge}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "8082"}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: traefik
        image: localhost/traefik:1
        command:
        - /bin/traefik
        - --entryPoints.web.address=:8080
        - --entryPoints.traefik.address=:8082
        - --ping
        - --metrics.prometheus
        - --providers.file.directory=/routes
        - --global.checkNewVersion=false
        ports: [{containerPort: 8080}]
        readinessProbe: {httpGet: {path: /ping, port: 8082}, periodSeconds: 2, timeoutSeconds: 5}
        volumeMounts: [{name: routes, mountPath: /routes}]
      volumes: [{name: routes, configMap: {name: edge-routes}}]
