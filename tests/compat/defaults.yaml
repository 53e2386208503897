# What relies on Quorate's defaults, for the releases after 0add2655. record_defaults.py lets one
# work on it. A later release may choose other defaults, but not for what is stored here.
apiVersion: v1
kind: ConfigMap
metadata: {name: shortest}
data: {color: red}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: shortest}
spec:
  layers: [{name: all, configMapRef: {name: shortest}}]
  files: [{path: app.yaml}]
  access: {serviceAccounts: [default]}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: approval}
data: {color: red}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: approval}
spec:
  layers: [{name: all, configMapRef: {name: approval}}]
  files: [{path: app.yaml}]
  selector: {matchLabels: {app: plain}}
  rollout: {strategy: Canary, steps: [{pods: 1, bakeTime: 1s}, {pause: {}}]}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: undone}
data: {color: red}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: undone}
spec:
  layers: [{name: all, configMapRef: {name: undone}}]
  files: [{path: app.yaml}]
  selector: {matchLabels: {app: plain}}
  rollout: {strategy: Immediate}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedQueue
metadata: {name: usual}
spec: {}
