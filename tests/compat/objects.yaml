# What a user writes. record.py lets a release work on it.
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: web}
spec:
  layers:
  - {name: base, inline: {version: 0}}
  - {name: team, configMapRef: {name: web, key: values.yaml}}
  files: [{path: app.yaml}]
  selector: {matchLabels: {app: web}}
  rollout:
    strategy: Canary
    progressDeadline: 2h
    steps: [{pods: 1, bakeTime: 1s}, {pause: {}}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: web}
data: {values.yaml: "version: 1"}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: aborted}
spec:
  layers: [{name: base, inline: {good: true}}]
  files: [{path: app.yaml}]
  selector: {matchLabels: {app: web}}
  rollout: {strategy: Canary, steps: [{pods: 1, bakeTime: 1h}]}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: agreed}
spec:
  layers: [{name: base, inline: {region: any}}]
  files: [{path: app.json}]
  agreement: {clusterQuorumRef: {name: world}}
---
apiVersion: quorate.io/v1alpha1
kind: ClusterQuorum
metadata: {name: world}
spec: {members: [{name: here, self: true}]}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedCounter
metadata: {name: orders}
spec: {initial: 100, max: 10000}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedCounter
metadata: {name: global}
spec: {clusterQuorumRef: {name: world}}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedQueue
metadata: {name: jobs}
spec: {maxAttempts: 1}
