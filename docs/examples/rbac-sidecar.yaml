# The rights of the sidecars of config web, as spec.access grants them: reading the published Secret
# and the candidate, but no other Secret, and writing their reports.
# Apply it to the config's namespace. The pods run as service account web.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: web
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: quorate-web
rules:
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [web.quorate]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [web.quorate-next]
  verbs: [get]
# Their names contain the uids of pods, which are not known in advance.
- apiGroups: [quorate.io]
  resources: [configreplicas]
  verbs: [get, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: quorate-web
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: quorate-web
subjects:
- kind: ServiceAccount
  name: web
