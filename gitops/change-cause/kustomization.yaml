# Empties kubernetes.io/change-cause in pod templates, where each commit would restart the pods.
# Removing it could leave `annotations: {}`, with which Argo CD shows a protected workload OutOfSync.
# List it under `transformers`, which run after `commonAnnotations`.
resources: [transformer.yaml]
