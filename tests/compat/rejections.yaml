# Changes that were rolled back, held or shared, for the releases after a42cdbb0.
# record_rejections.py lets one work on them. Each config has pods of its own.
apiVersion: v1
kind: ConfigMap
metadata: {name: blamed}
data: {color: red}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: blamed}
spec:
  layers: [{name: all, configMapRef: {name: blamed}}]
  files: [{path: color, from: /color}]
  selector: {matchLabels: {app: blamed}}
  rollout: {progressDeadline: 876000h, stepBakeTime: 876000h}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: withdrawn}
data: {color: red}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: withdrawn}
spec:
  layers: [{name: all, configMapRef: {name: withdrawn}}]
  files: [{path: color, from: /color}]
  selector: {matchLabels: {app: withdrawn}}
  rollout: {progressDeadline: 876000h, stepBakeTime: 876000h}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: retried}
data: {color: red}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: retried}
spec:
  layers: [{name: all, configMapRef: {name: retried}}]
  files: [{path: color, from: /color}]
  selector: {matchLabels: {app: retried}}
  rollout: {progressDeadline: 876000h, stepBakeTime: 876000h}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: excused}
data: {color: red}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: excused}
spec:
  layers: [{name: all, configMapRef: {name: excused}}]
  files: [{path: color, from: /color}]
  selector: {matchLabels: {app: excused}}
  rollout: {progressDeadline: 876000h, stepBakeTime: 876000h}
---
# Two configs with the default steps read this one.
apiVersion: v1
kind: ConfigMap
metadata: {name: palette}
data: {color: red}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: shop-reader}
spec:
  layers: [{name: all, configMapRef: {name: palette}}]
  files: [{path: color, from: /color}]
  selector: {matchLabels: {app: shop-reader}}
  rollout: {progressDeadline: 876000h, stepBakeTime: 876000h}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: blog-reader}
spec:
  layers: [{name: all, configMapRef: {name: palette}}]
  files: [{path: color, from: /color}]
  selector: {matchLabels: {app: blog-reader}}
  rollout: {progressDeadline: 876000h, stepBakeTime: 876000h}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: denied}
data: {color: red}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: denied}
spec:
  layers: [{name: all, configMapRef: {name: denied}}]
  files: [{path: color, from: /color}]
  selector: {matchLabels: {app: denied}}
  rollout: {strategy: Immediate}
  validation: {transitions: [{file: color, rule: self == oldSelf}]}
