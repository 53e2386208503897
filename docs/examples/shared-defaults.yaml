# Defaults of a platform team, shared with another namespace, and a config that is based on them.
apiVersion: v1
kind: Namespace
metadata:
  name: infra
---
apiVersion: v1
kind: Namespace
metadata:
  name: shop
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata:
  name: platform-defaults
  namespace: infra
spec:
  sharedWith: [shop]
  layers:
  - name: defaults
    inline:
      logging: {level: info}
      tracing: {sample: 0.1}
  files:
  - path: defaults.yaml
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata:
  name: cart
  namespace: shop
spec:
  layers:
  - name: platform
    configRef: {name: platform-defaults, namespace: infra, file: defaults.yaml}
  - name: own
    inline:
      logging: {level: debug}
  files:
  - path: cart.json
  headTemplate:
    metadata:
      labels: {example.com/tier: frontend}
