# Makes Flux's Kustomizations wait for Quorate's verdict.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- path: health.yaml
  # Flux's own Kustomization must not wait for itself.
  target: {group: kustomize.toolkit.fluxcd.io, kind: Kustomization, labelSelector: quorate.io/health=true}
