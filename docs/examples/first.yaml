# A first config: defaults written here, overridden by a ConfigMap, with a password from a Secret.
apiVersion: v1
kind: ConfigMap
metadata:
  name: web-eu
data:
  values.yaml: |
    server:
      port: 8443
---
apiVersion: v1
kind: Secret
metadata:
  name: web-db
stringData:
  password: correct-horse
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata:
  name: web
spec:
  layers:
  - name: base
    inline:
      server: {host: 0.0.0.0, port: 8080}
      db: {user: web}
  - name: region
    configMapRef: {name: web-eu, key: values.yaml, optional: true}
  - name: credentials
    at: /db
    secretRef: {name: web-db}
  access:
    serviceAccounts: [web]    # not default, under which every pod could read the password
  files:
  - path: app/config.yaml
    from: /server
  - path: db.env
    from: /db
  - path: nginx.conf
    template: |
      listen {{ server.host }}:{{ server.port }};
  validation:
    schema:
      properties:
        server:
          properties:
            port: {type: integer, maximum: 65535}
    rules:
    - rule: self.server.port > 1024
      message: the port must be above 1024
