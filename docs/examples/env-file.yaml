# A container gets a variable from a file of a config. Needs Kubernetes 1.35 or newer.
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: shop}
spec:
  layers:
  - {name: base, inline: {db: {host: db.shop}}}
  files:
  - {path: app.env}
  access: {serviceAccounts: [shop]}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: shop}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: shop}
spec:
  selector:
    matchLabels: {app: shop}
  template:
    metadata:
      labels: {app: shop}
      annotations: {quorate.io/config: shop}
    spec:
      serviceAccountName: shop
      terminationGracePeriodSeconds: 1
      containers:
      - name: app
        image: busybox
        command: [sh, -c, 'echo "$DB_HOST"; sleep 86400']
        env:
        - name: DB_HOST
          valueFrom: {fileKeyRef: {volumeName: quorate, path: shop/app.env, key: DB_HOST}}
      # The API server checks volumeName before any pod exists. Injection replaces this volume.
      volumes:
      - {name: quorate, emptyDir: {}}
