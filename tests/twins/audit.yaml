# The API server records who ends pods, and what was created without an answer of a webhook.
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules:
- level: Metadata
  verbs: [create, delete]
  resources: [{group: "", resources: [pods, pods/eviction]}]
- level: Metadata
  verbs: [create]
  resources: [{group: apps, resources: [statefulsets]}]
- level: None
