apiVersion: v2
name: quorate
description: Validated, canaried, self-reverting configuration for Kubernetes, without restarts; with locks, counters and queues
type: application
version: 0.7.0
appVersion: 0.7.0
kubeVersion: ">=1.31.0-0"
home: https://github.com/quorate/quorate
sources: [https://github.com/quorate/quorate]
keywords: [configuration, rollout, canary, quorum]
icon: https://github.com/quorate/quorate/raw/main/charts/quorate/icon.svg
maintainers:
- {name: The Quorate maintainers, url: "https://github.com/quorate/quorate/issues"}
annotations:
  artifacthub.io/category: integration-delivery
  artifacthub.io/license: Apache-2.0
  artifacthub.io/operator: "true"
  artifacthub.io/prerelease: "true"
  artifacthub.io/links: |
    - {name: Documentation, url: "https://github.com/quorate/quorate/blob/main/docs/SUMMARY.md"}
    - {name: support, url: "https://github.com/quorate/quorate/issues"}
  artifacthub.io/crds: |
    - {kind: DistributedConfig, version: v1alpha1, name: distributedconfigs.quorate.io,
       displayName: Config, description: "Layers that are merged, validated and rolled out to pods as files"}
    - {kind: DistributedCounter, version: v1alpha1, name: distributedcounters.quorate.io,
       displayName: Counter, description: "A linearizable counter with bounds"}
    - {kind: DistributedQueue, version: v1alpha1, name: distributedqueues.quorate.io,
       displayName: Queue, description: "An ordered queue that delivers at least once"}
    - {kind: ClusterQuorum, version: v1alpha1, name: clusterquorums.quorate.io,
       displayName: Cluster quorum, description: "Clusters that decide by a majority"}
