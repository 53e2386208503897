{{- if .Values.policies.operator.enabled }}
# RBAC cannot restrict a right to a type or a pattern of names. With `create` on all Secrets, the
# operator could have Kubernetes issue a token of any service account. This policy restricts it to
# Quorate's own objects.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "quorate.fullname" . }}-operator
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [""], apiVersions: ["*"], operations: [CREATE, UPDATE, DELETE], resources: [secrets, configmaps]}
    - {apiGroups: [rbac.authorization.k8s.io], apiVersions: ["*"], operations: [CREATE, UPDATE, DELETE], resources: [roles, rolebindings]}
    - {apiGroups: [coordination.k8s.io], apiVersions: ["*"], operations: [CREATE, UPDATE, DELETE], resources: [leases]}
  matchConditions:
  - name: by-the-operator
    expression: request.userInfo.username == '{{ include "quorate.operatorUser" . }}'
  variables:
  {{- include "quorate.isSmall" (list "metadata.?ownerReferences") | nindent 2 }}
  - name: resource
    expression: request.resource.resource
  # The old version counts too, or an update could make another's object one of Quorate's.
  - name: versions
    expression: '[dyn(object), dyn(oldObject)].filter(version, version != null)'
  - name: written
    expression: '[dyn(object)].filter(version, version != null)'
  - name: name
    expression: string(variables.versions[0].metadata.?name.orValue(''))
  - name: isOutput
    expression: >-
      {{ .Values.outputs.enabled }} && variables.isSmall && variables.versions.all(version,
      version.metadata.?labels[?'quorate.io/kind'].orValue('') == 'output' &&
      version.metadata.?ownerReferences.orValue([]).exists(owner, owner.apiVersion.startsWith('quorate.io/') && owner.kind == 'DistributedConfig') &&
      version.?type.orValue('Opaque') in ['Opaque', 'kubernetes.io/tls', 'kubernetes.io/basic-auth', 'kubernetes.io/dockerconfigjson'])
  # A copy may have further labels and annotations, since other policies demand or add them.
  - name: isCopy
    expression: >-
      {{ .Values.protection.enabled }} && variables.isSmall && request.operation != 'UPDATE' && variables.name.matches('[.]q-[0-9a-f]{10}$') &&
      variables.versions.all(copy, copy.?immutable.orValue(false) && copy.?type.orValue('Opaque') == 'Opaque' &&
      copy.metadata.?labels[?'app.kubernetes.io/managed-by'].orValue('') == 'quorate' && copy.metadata.?labels[?'quorate.io/kind'].orValue('') == 'copy' &&
      copy.metadata.?ownerReferences.orValue([]).exists(owner, owner.kind in ['ReplicaSet', 'ControllerRevision']))
  - name: isRestored
    expression: >-
      oldObject != null && oldObject.metadata.?ownerReferences.orValue([]).size() == 0 &&
      oldObject.metadata.?labels[?'app.kubernetes.io/managed-by'].orValue('') == 'quorate' &&
      oldObject.metadata.?labels[?'quorate.io/config'].orValue('') + '.quorate' == variables.name
  validations:
  {{- include "quorate.mustBeSmall" "owners" | nindent 2 }}
  - expression: variables.resource != 'configmaps' || variables.isOutput || variables.isCopy
    message: Quorate's operator may only write ConfigMaps that are outputs of a config{{ if .Values.protection.enabled }}, and copies for protected workloads{{ end }}
    reason: Forbidden
  # The name matters, since a pod may mount a Secret that does not exist yet.
  - expression: >-
      variables.resource != 'secrets' || variables.name.matches('[.]quorate(-[a-z0-9]+)?$') &&
      variables.versions.all(secret, secret.?type.orValue('').startsWith('quorate.io/')) || variables.isOutput || variables.isCopy
      {{- with include "quorate.webhook" . }} ||
      request.operation == 'UPDATE' && request.namespace == '{{ $.Release.Namespace }}' && variables.name == '{{ . }}' &&
      ['labels', 'annotations', 'finalizers', 'ownerReferences'].all(key, dyn(object.metadata)[?key] == dyn(oldObject.metadata)[?key])
      {{- end }}
    message: Quorate's operator may only write Secrets of the types quorate.io/…, named CONFIG.quorate…{{ if .Values.outputs.enabled }}, and outputs of a config{{ end }}
    reason: Forbidden
  # A restore from a backup drops the owner and keeps the labels. What the operator writes has both.
  - expression: >-
      !(variables.resource in ['roles', 'rolebindings']) || variables.isSmall &&
      (variables.isRestored ? variables.written : variables.versions).all(version, version.metadata.?ownerReferences.orValue([]).exists(owner,
      owner.apiVersion.startsWith('quorate.io/') && owner.kind == 'DistributedConfig' && owner.name + '.quorate' == variables.name))
    message: Quorate's operator may only write Roles and RoleBindings named CONFIG.quorate, which that config owns
    reason: Forbidden
  # Otherwise the operator could pass its rights to an account that this policy does not restrict.
  - expression: >-
      variables.resource != 'roles' || variables.written.all(role, role.rules.all(rule,
      rule.apiGroups == ['quorate.io'] && rule.resources == ['configreplicas'] ||
      rule.apiGroups == [''] && rule.resources == ['secrets'] && rule.verbs.all(verb, verb in ['get', 'list', 'watch']) &&
      has(rule.resourceNames) && rule.resourceNames.all(name, name in [variables.name, variables.name + '-next'] ||
      name.startsWith(variables.name) && name.substring(variables.name.size()).matches('^-r[0-9]+$'))))
    message: a Role of Quorate's operator may only allow reading the config's published Secret, candidate and log, and reporting
    reason: Forbidden
  - expression: >-
      variables.resource != 'rolebindings' || variables.written.all(binding,
      binding.roleRef.kind == 'Role' && binding.roleRef.name == variables.name &&
      binding.?subjects.orValue([]).all(subject, subject.kind == 'ServiceAccount' && subject.?namespace.orValue('') == request.namespace))
    message: a RoleBinding of Quorate's operator may only bind the Role of its name to service accounts of its namespace
    reason: Forbidden
  # The Leases of nodes and of other programs' elections are no locks of Quorate.
  - expression: >-
      variables.resource != 'leases' ||
      request.namespace == '{{ .Release.Namespace }}' && variables.name == '{{ include "quorate.operator" . }}' ||
      oldObject != null && variables.versions.all(lease, 'quorate.io/lock' in lease.metadata.?annotations.orValue({}))
    message: Quorate's operator may only write its own Lease, and existing Leases that are locks of Quorate
    reason: Forbidden
---
{{ include "quorate.policyBinding" (list . "operator" .Release.Namespace) }}
{{- end }}
