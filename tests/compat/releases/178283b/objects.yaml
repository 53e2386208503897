# What a user of this release wrote. The keys of the ConfigMaps are not sorted, so that it and the
# current release give the files different forms. The times are long, so that they never pass.
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: web}
spec:
  layers: [{name: team, configMapRef: {name: web, key: values.yaml}}]
  files: [{path: app.yaml}]
  selector: {matchLabels: {app: web}}
  pin: null
  rollout: {strategy: Canary, deadline: 900000h, steps: [{pods: 1, bake: 900000h}]}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: web}
data: {values.yaml: "{version: 1, area: shop}"}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: aborted}
spec:
  layers: [{name: team, configMapRef: {name: aborted, key: values.yaml}}]
  files: [{path: app.yaml}]
  selector: {matchLabels: {app: web}}
  rollout: {strategy: Canary, steps: [{pods: 1, bake: 1h}]}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: aborted}
data: {values.yaml: "{version: 1, area: shop}"}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: agreed}
spec:
  layers: [{name: base, inline: {region: any}}]
  files: [{path: app.json}]
  agreement: {clusterSet: world}
---
apiVersion: quorate.io/v1alpha1
kind: ClusterSet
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
spec: {clusterSet: world, max: 10000}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedQueue
metadata: {name: jobs}
spec: {maxAttempts: 1}
