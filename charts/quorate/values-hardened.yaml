# Values for clusters with several tenants, or with Gatekeeper or Kyverno:
# docs/reference/security.md.

operator:
  # Replace this by your namespaces. The operator can read Secrets only there.
  namespaces: [default]
  # Add the hosts of gates and of other clusters here, and to networkPolicy.egress.extra.
  allowedDestinations: []

networkPolicy:
  egress:
    # Closes all but the API server's ports. Set apiServerTo to close all other addresses too.
    enabled: true

# Every container has a request and a limit for both CPU and memory.
resources:
  requests: {cpu: 250m, memory: 256Mi}
  limits: {cpu: "2", memory: 512Mi}
sidecar:
  resources:
    requests: {cpu: 25m, memory: 32Mi}
    limits: {cpu: 250m, memory: 64Mi}
