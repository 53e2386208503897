# The application of docs/guides/argo-cd-and-flux.md.
resources: [deployment.yaml, verified.yaml]
configMapGenerator:
- {name: orders, envs: [orders.env]}
