# Turns on everything that is off by default, and fills every list.
commonAnnotations: {example.com/owner: platform}
injection: {mode: webhook, minNodeVersion: "1.35"}
notifications: {secretRef: {name: chat, key: url, proxyKey: proxy}}
volumeRefresh: {enabled: true}
outputs: {enabled: true}
collectors: [{namespace: monitoring, label: grafana_dashboard}]
workloads: {enabled: true, kinds: [Deployment, StatefulSet, DaemonSet, Rollout]}
resources: {requests: {cpu: 1, memory: 1Gi}, limits: {cpu: 2, memory: 1Gi}}
podSecurityContext: {fsGroup: 65532}
podDisruptionBudget: {maxUnavailable: 50%}
flowSchema: {enabled: true}
podAnnotations: {example.com/note: operator}
podLabels: {example.com/tier: control}
priorityClassName: system-cluster-critical
nodeSelector: {kubernetes.io/os: linux}
tolerations:
- {key: node-role.kubernetes.io/control-plane, effect: NoSchedule}
affinity:
  nodeAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
    - {weight: 1, preference: {matchExpressions: [{key: disk, operator: In, values: [fast]}]}}
topologySpreadConstraints:
- {maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: DoNotSchedule}
- {maxSkew: 2, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {a: b}}}
extraArgs: [--leader-elect-namespace=quorate-system]
extraEnv:
- {name: HTTPS_PROXY, value: "http://proxy.example.com:3128"}
extraVolumes:
- {name: scratch, emptyDir: {sizeLimit: 1Mi}}
extraVolumeMounts:
- {name: scratch, mountPath: /scratch}
operator:
  trustedCA: {configMap: company-ca, key: ca.pem}
  log: {format: json, level: debug}
sidecar:
  resources: {requests: {cpu: 1, memory: 32Mi}, limits: {cpu: 1500m, memory: 128Mi}}
serviceAccount:
  annotations: {example.com/role: reader}
networkPolicy:
  metricsFrom: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
  webhookFrom: [{ipBlock: {cidr: 10.0.0.1/32}}]
  egress:
    enabled: true
    apiServerPorts: [6443]
    apiServerTo: [{ipBlock: {cidr: 10.0.0.1/32}}]
    extra:
    - ports: [{port: 53, protocol: UDP}, {port: 53}]
      to: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kube-system}}}]
    - ports: [{port: 9090}]
      to: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
metrics:
  serviceMonitor: {enabled: true, labels: {release: prometheus}, interval: 10s}
  podMonitor: {enabled: true, labels: {release: prometheus}}
  prometheusRule: {enabled: true, labels: {release: prometheus}, alertLabels: {team: platform}, propagationAbove: 0.5s}
  dashboard: {enabled: true, annotations: {grafana_folder: Platform}}
