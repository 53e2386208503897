# What must be there before the chart is tried out. First the names of the Prometheus operator's
# kinds, so that an API server takes them; what they hold is not checked.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: servicemonitors.monitoring.coreos.com}
spec:
  group: monitoring.coreos.com
  scope: Namespaced
  names: {kind: ServiceMonitor, plural: servicemonitors}
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: podmonitors.monitoring.coreos.com}
spec:
  group: monitoring.coreos.com
  scope: Namespaced
  names: {kind: PodMonitor, plural: podmonitors}
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: prometheusrules.monitoring.coreos.com}
spec:
  group: monitoring.coreos.com
  scope: Namespaced
  names: {kind: PrometheusRule, plural: prometheusrules}
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
---
# Warns of pods that are not restricted, and rejects them.
apiVersion: v1
kind: Namespace
metadata:
  name: quorate-system
  labels: {pod-security.kubernetes.io/enforce: restricted, pod-security.kubernetes.io/warn: restricted}
---
apiVersion: v1
kind: Namespace
metadata: {name: shop}
---
apiVersion: v1
kind: Namespace
metadata: {name: infra}
---
# A dry run creates no service accounts, but pods need theirs.
apiVersion: v1
kind: ServiceAccount
metadata: {name: quorate-test, namespace: quorate-system}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: settings-test, namespace: quorate-system}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: quorate-test, namespace: shop}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: quorate-test, namespace: default}
