apiVersion: builtin
kind: PatchTransformer
metadata: {name: change-cause}
target: {kind: Deployment|StatefulSet|DaemonSet|Job, annotationSelector: kubernetes.io/change-cause}
patch: |
  - {op: add, path: /spec/template/metadata/annotations/kubernetes.io~1change-cause, value: ""}
