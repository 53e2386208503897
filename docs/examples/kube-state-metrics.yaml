# Values for the Helm chart of kube-state-metrics, which then exports all conditions of configs and
# ClusterQuorums. Without the chart, give it `config` by --custom-resource-state-config-file.
rbac:
  extraRules:
  - apiGroups: [quorate.io]
    resources: [distributedconfigs, clusterquorums]
    verbs: [list, watch]
customResourceState:
  enabled: true
  config:
    kind: CustomResourceStateMetrics
    spec:
      resources:
      - groupVersionKind: {group: quorate.io, version: v1alpha1, kind: DistributedConfig}
        metricNamePrefix: quorate_config
        labelsFromPath: &object
          namespace: [metadata, namespace]
          name: [metadata, name]
        metrics:
        - &condition
          name: condition
          help: 1 if the condition is True, else 0
          each:
            type: Gauge
            gauge:
              path: [status, conditions]
              labelsFromPath: {type: [type], status: [status], reason: [reason]}
              valueFrom: [status]
        - name: revision
          help: The published revision, or 0
          each:
            type: Gauge
            gauge: {path: [status, revision], nilIsZero: true}
      - groupVersionKind: {group: quorate.io, version: v1alpha1, kind: ClusterQuorum}
        metricNamePrefix: quorate_clusterquorum
        labelsFromPath: *object
        metrics: [*condition]
