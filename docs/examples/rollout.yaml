# One pod tries a change first, then half of them. If a pod rejects it or fails, it is rolled back.
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata:
  name: shop
spec:
  layers:
  - name: base
    inline: {format: 1, disk: shared}
  files:
  - path: app.yaml
  rollout: {stepBakeTime: 2s}
