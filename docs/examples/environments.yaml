# Shared defaults, which production reads through staging. docs/start/questions.md uses them.
apiVersion: v1
kind: ConfigMap
metadata: {name: defaults, namespace: infra}
data:
  values.yaml: "{timeout: 5, pool: 4}"
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: defaults, namespace: infra}
spec:
  sharedWith: [stage]
  layers: [{name: all, configMapRef: {name: defaults, key: values.yaml}}]
  files: [{path: defaults.yaml}]
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: cart, namespace: stage}
spec:
  sharedWith: [prod]
  layers:
  - {name: infra, configRef: {namespace: infra, name: defaults, file: defaults.yaml}}
  files: [{path: app.yaml}]
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: cart, namespace: prod}
spec:
  layers:
  - {name: tested, configRef: {namespace: stage, name: cart, file: app.yaml}}
  - {name: own, inline: {pool: 20}}
  - {name: login, at: /db, secretRef: {name: db}}
  validation:
    schema: {properties: {timeout: {type: integer, minimum: 1}}}
  files: [{path: app.yaml}]
