# Every deprecated value, and the same settings under their current names.
deprecated:
  image: {pullSecrets: [{name: registry}]}
  injection:
    enabled: true
    defaults: {cpu-limit: 200m, cpu-request: "", memory-limit: 99Mi, memory-request: 20Mi, volume-size: 7Mi}
  metrics: {prometheusRule: {enabled: true, propagationSeconds: 0.5}}
  nudge: {enabled: true}
  operator:
    affinity: {nodeAffinity: {}}
    authorities: {configMap: roots, key: roots.pem}
    image: {repository: mine, tag: v7, digest: ""}
    leaderElection: {leaseSeconds: 40}
    nodeSelector: {pool: system}
    podAnnotations: {a: b}
    podDisruptionBudget: {enabled: true, maxUnavailable: 50%}
    podLabels: {c: d}
    priorityClassName: high
    replicas: 3
    resources: {limits: {cpu: 2}, requests: {memory: 100Mi}}
    tolerations: [{operator: Exists}]
    topologySpreadConstraints: []
  policies: {nudge: {enabled: false}}
current:
  affinity: {nodeAffinity: {}}
  image: {repository: quorate/mine, tag: v7}
  imagePullSecrets: [{name: registry}]
  injection: {defaults: {volumeSize: 7Mi}}
  metrics: {prometheusRule: {enabled: true, propagationAbove: 0.5s}}
  nodeSelector: {pool: system}
  operator:
    leaderElection: {leaseDuration: 40s}
    trustedCA: {configMap: roots, key: roots.pem}
  podAnnotations: {a: b}
  podDisruptionBudget: {maxUnavailable: 50%}
  podLabels: {c: d}
  policies: {volumeRefresh: {enabled: false}}
  priorityClassName: high
  replicaCount: 3
  resources: {limits: {cpu: 2}, requests: {memory: 100Mi}}
  sidecar:
    resources: {limits: {cpu: 200m, memory: 99Mi}, requests: {cpu: null, memory: 20Mi}}
  tolerations: [{operator: Exists}]
  topologySpreadConstraints: []
  volumeRefresh: {enabled: true}
