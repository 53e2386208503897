{apiVersion: v1, kind: ServiceAccount, metadata: {name: web}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: locks}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: quorate-locks}
subjects: [{kind: ServiceAccount, name: web}]
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: web}, data: {mode: good}}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: web}
spec:
  filesFrom: [{configMapRef: {name: web}}]
  access: {serviceAccounts: [web]}
  rollout: {strategy: Canary, stepBakeTime: 30s}
