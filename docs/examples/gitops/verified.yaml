# Argo CD waits for the health of the Deployment only if a later step follows. This hook is that step.
apiVersion: v1
kind: ConfigMap
metadata:
  name: orders-verified
  annotations: {argocd.argoproj.io/hook: PostSync}
