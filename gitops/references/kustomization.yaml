# Lets Kustomize follow the names in configs and in Quorate's annotations of pods.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
configurations: [references.yaml]
