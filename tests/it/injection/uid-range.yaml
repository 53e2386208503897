# Stands for OpenShift's restricted-v2 in one namespace: UIDs and groups must be of its range,
# or unset (filled in later).
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: uid-range}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
  validations:
  - expression: >-
      !has(object.spec.securityContext) || !has(object.spec.securityContext.fsGroup)
      || (object.spec.securityContext.fsGroup >= 1000680000 && object.spec.securityContext.fsGroup < 1000690000)
    message: fsGroup is not within the namespace's range
  - expression: >-
      (object.spec.containers + object.spec.?initContainers.orValue([])).all(c, !has(c.securityContext) || !has(c.securityContext.runAsUser)
      || (c.securityContext.runAsUser >= 1000680000 && c.securityContext.runAsUser < 1000690000))
    message: runAsUser is not within the namespace's range
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: uid-range}
spec:
  policyName: uid-range
  validationActions: [Deny]
  matchResources: {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: strict}}}
