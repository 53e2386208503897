# The tutorial's service in one namespace: its pods, its counter and queue, and the rights for them.
apiVersion: quorate.io/v1alpha1
kind: DistributedCounter
metadata:
  name: orders
  annotations:    # keep deploy tools from deleting it
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec: {initial: 0}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedQueue
metadata:
  name: receipts
  annotations:    # keep deploy tools from deleting it
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec: {}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: orders}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: orders-locks}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: quorate-locks}
subjects: [{kind: ServiceAccount, name: orders}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: orders-counters}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: quorate-counters}
subjects: [{kind: ServiceAccount, name: orders}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: orders-queues}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: quorate-queues}
subjects: [{kind: ServiceAccount, name: orders}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: orders}
spec:
  replicas: 2
  selector: {matchLabels: {app: orders}}
  template:
    metadata:
      labels: {app: orders}
      annotations:
        quorate.io/config: orders         # the files, in /etc/quorate/orders
        quorate.io/api: unix              # the socket for the Python client
        kubectl.kubernetes.io/default-container: app
    spec:
      serviceAccountName: orders
      containers:
      - name: app
        image: python:3.15-alpine
        command: [python3, -u, /app/app.py]
        env: [{name: PYTHONPATH, value: /libraries}]
        readinessProbe:
          httpGet: {port: 8080}
          periodSeconds: 1
          timeoutSeconds: 2
        volumeMounts:
        - {name: app, mountPath: /app}
        - {name: client, mountPath: /libraries/quorate}
      # Your own service would have its code in its image.
      volumes:
      - {name: app, configMap: {name: app}}
      - {name: client, configMap: {name: client}}
