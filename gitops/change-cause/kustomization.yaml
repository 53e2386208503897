# Takes kubernetes.io/change-cause out of pod templates, where each commit would restart the pods.
# List it under `transformers`, which run after `commonAnnotations`.
resources: [transformer.yaml]
