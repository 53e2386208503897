resources: [../base]
components: [../../../../gitops/references]
secretGenerator:
- {name: db, namespace: shop, literals: [user=web]}
patches:
- target: {kind: DistributedConfig, name: web}
  patch: |
    # Adds a layer after all others, so that its values win.
    - {op: add, path: /spec/layers/-, value: {name: eu, inline: {port: 8443}}}
    # Changes a layer in its place. The build fails if another layer has moved there.
    - {op: test, path: /spec/layers/1/name, value: creds}
    - {op: replace, path: /spec/layers/1/secretRef/optional, value: false}
