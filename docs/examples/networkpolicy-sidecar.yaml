# Lets only Prometheus and the operator, for gate commands, reach the sidecar's port. Probes come
# from the pod's own node, which is always allowed. A NetworkPolicy closes every port that it does not name, so the second rule keeps
# the application's ports open: narrow it to what the application needs. In a namespace that denies
# incoming traffic by default, delete that rule, because it would open these ports to everybody.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: quorate-sidecars
spec:
  podSelector:
    # Injection gives each pod this label.
    matchLabels: {quorate.io/inject: "true"}
  policyTypes: [Ingress]
  ingress:
  - ports: [{port: 8281}]
    from:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: monitoring}
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: quorate-system}
  - ports:
    - {port: 1, endPort: 8280}
    - {port: 8282, endPort: 65535}
    - {protocol: UDP}
