# Lets sidecars reach the API server in a namespace that denies outgoing traffic by default. They
# connect by IP address, so they need no DNS. The rule covers all containers of the pod.
#
# Most network plugins apply policies after they have translated a Service's address. So replace the
# address and the port by those of the endpoints, not by those of the Service `kubernetes`:
#
#   kubectl get endpointslice kubernetes --namespace default
#
# With Cilium, an ipBlock does not match nodes by default. Allow the entity kube-apiserver in a
# CiliumNetworkPolicy instead.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: quorate-sidecars-egress
spec:
  podSelector:
    # Injection gives each pod this label.
    matchLabels: {quorate.io/inject: "true"}
  policyTypes: [Egress]
  egress:
  - to: [{ipBlock: {cidr: 192.0.2.1/32}}]
    ports: [{port: 6443}]
