# Shared files, a stage and an independent source, for the releases after 4bc51ed.
# record_sharing.py lets one work on them.
apiVersion: v1
kind: ConfigMap
metadata: {name: defaults}
data: {driver: one}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: defaults}
spec:
  sharedWith: [elsewhere]
  layers: [{name: all, configMapRef: {name: defaults}}]
  files: [{path: defaults.yaml}]
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: staging}
spec:
  layers: [{name: platform, at: /app, configRef: {name: defaults, file: defaults.yaml}}]
  files: [{path: driver, from: /app/driver}, {path: tested.yaml, from: /app}]
  selector: {matchLabels: {app: sharing}}
  rollout: {strategy: Immediate, bakeTime: 1s, progressDeadline: 876000h}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: production}
spec:
  layers: [{name: tested, configRef: {name: staging, file: tested.yaml, waitForRollout: true}}]
  files: [{path: driver, from: /driver}]
  rollout: {strategy: Immediate}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: pool}
data: {size: small}
---
apiVersion: v1
kind: Secret
metadata: {name: db}
stringData: {password: made-up-1}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: rotated}
spec:
  layers:
  - {name: pool, configMapRef: {name: pool}}
  - {name: login, secretRef: {name: db}, independent: true}
  files: [{path: login, template: "{{ size }} {{ password }}"}]
  validation: {rules: [{rule: "self.size != 'empty'"}]}
  rollout: {strategy: Immediate}
