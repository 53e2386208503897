# The values of two Helm releases, with every old name. Each value must change what Helm renders.
image: {pullSecrets: [{name: registry}]}
injection:
  defaults:
    cpu-limit: 200m
    cpu-request: 7m
    memory-limit: 99Mi
    memory-request: 20Mi
    volume-size: 7Mi
metrics: {prometheusRule: {enabled: true, propagationSeconds: 0.5}}
nudge: {enabled: true}
operator:
  affinity: {nodeAffinity: {}}
  authorities: {configMap: roots, key: roots.pem}
  image: {repository: mine, tag: v7}
  leaderElection: {leaseSeconds: 40}
  nodeSelector: {pool: system}
  podAnnotations: {a: b}
  podDisruptionBudget: {maxUnavailable: 50%}
  podLabels: {c: d}
  priorityClassName: high
  replicas: 3
  resources: {limits: {cpu: 2}, requests: {memory: 100Mi}}
  tolerations: [{operator: Exists}]
  topologySpreadConstraints: []
---
injection: {enabled: false}
nudge: {enabled: true}
operator:
  image: {digest: "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"}
  podDisruptionBudget: {enabled: false}
policies: {nudge: {enabled: false}}
