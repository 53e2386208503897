# The API server records who ends pods, and which pods were created without an answer of the webhook.
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules:
- level: Metadata
  verbs: [create, delete]
  resources: [{group: "", resources: [pods, pods/eviction]}]
- level: None
