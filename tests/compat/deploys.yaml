# Deploys, an offered password and a message that was given back, for the releases after 6a448ce.
# record_deploys.py lets one work on them.
apiVersion: v1
kind: ConfigMap
metadata: {name: deployed}
data: {format: old}
---
# The new pods pass its change at once.
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: passed}
spec:
  layers: [{name: all, configMapRef: {name: deployed}}]
  files: [{path: format, from: /format}]
  selector: {matchLabels: {app: deployed}}
  rollout: {strategy: Canary, progressDeadline: 876000h, steps: [{pods: 1, bakeTime: 1s}]}
---
# The new pods go on trying its change.
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: tried}
spec:
  layers: [{name: all, configMapRef: {name: deployed}}]
  files: [{path: format, from: /format}]
  selector: {matchLabels: {app: deployed}}
  rollout: {strategy: Canary, progressDeadline: 876000h, steps: [{pods: 1, bakeTime: 876000h}]}
---
apiVersion: v1
kind: Secret
metadata: {name: early}
stringData: {password: made-up-1}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: offered}
spec:
  layers: [{name: login, secretRef: {name: early}, independent: true}]
  files: [{path: password, from: /password}]
  selector: {matchLabels: {app: offered}}
  rollout: {strategy: Canary, progressDeadline: 876000h, steps: [{pods: 1, bakeTime: 876000h}]}
---
# The last four never change. They store stepBakeTime, and a stage that another one bypasses.
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: common}
spec:
  layers: [{name: base, inline: {limit: 1}}]
  files: [{path: app.yaml}]
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: east}
spec:
  layers: [{name: common, configRef: {name: common, file: app.yaml}}]
  files: [{path: app.yaml}]
  rollout: {strategy: Canary, stepBakeTime: 5m}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: west}
spec:
  layers: [{name: common, configRef: {name: common, file: app.yaml}}]
  files: [{path: app.yaml}]
  rollout: {strategy: Canary, stepBakeTime: 5m}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: both}
spec:
  layers:
  - {name: east, configRef: {name: east, file: app.yaml, waitForRollout: true}}
  - {name: west, configRef: {name: west, file: app.yaml, waitForRollout: true}}
  files: [{path: app.yaml}]
---
apiVersion: quorate.io/v1alpha1
kind: DistributedQueue
metadata: {name: returned}
spec: {maxAttempts: 1}
