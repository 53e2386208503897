{{- if .Values.policies.references.enabled }}
{{- $maxSecrets := 24 }}
# The operator can read every Secret. So writing a config requires `get` on each Secret that it
# refers to. Otherwise a DistributedConfig would show its writer any Secret of the namespace.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "quorate.fullname" . }}-references
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [quorate.io]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE]
      resources: [distributedconfigs]
  matchConditions:
  # Labels, annotations and finalizers do not affect which Secrets are read.
  - name: changes-the-spec
    expression: oldObject == null || object.spec != oldObject.spec
  {{- with .Values.policies.references.exemptUsers }}
  - name: not-exempt
    expression: '!(request.userInfo.username in {{ toJson . }})'
  {{- end }}
  variables:
  - name: layerSecrets
    expression: object.spec.?layers.orValue([]).filter(layer, has(layer.secretRef)).map(layer, layer.secretRef.name)
  - name: fileSecrets
    expression: object.spec.?files.orValue([]).filter(file, has(file.secretKeyRef)).map(file, file.secretKeyRef.name)
  - name: wholeSecrets
    expression: object.spec.?filesFrom.orValue([]).filter(item, has(item.secretRef)).map(item, item.secretRef.name)
  # The operator sends these credentials to an address that the writer chooses.
  - name: gateSecrets
    expression: object.spec.?rollout.?gates.orValue([]).filter(gate, has(gate.secretRef)).map(gate, gate.secretRef.name)
  # Such a layer merges the other config's layers anew, also values that its files leave out. A
  # policy cannot see which Secrets these are. A config in another namespace consents by sharedWith.
  - name: includesNeighbour
    expression: >-
      object.spec.?layers.orValue([]).exists(layer, has(layer.configRef) && layer.configRef.?namespace.orValue(request.namespace) == request.namespace)
  # Sharing the head or restoring old content requires `get` on the head, which may contain values
  # of Secrets that the spec no longer names.
  - name: exposesHead
    expression: >-
      has(object.spec.access) && (oldObject == null || object.spec.?access != oldObject.spec.?access) ||
      has(object.spec.headTemplate) && (oldObject == null || object.spec.?headTemplate != oldObject.spec.?headTemplate) ||
      has(object.spec.sharedWith) && (oldObject == null || object.spec.?sharedWith != oldObject.spec.?sharedWith) ||
      has(object.spec.agreement) && (oldObject == null || object.spec.?agreement != oldObject.spec.?agreement) ||
      has(object.spec.outputs) && (oldObject == null || object.spec.?outputs != oldObject.spec.?outputs) ||
      has(object.spec.restart) && (oldObject == null || object.spec.?restart != oldObject.spec.?restart) ||
      object.spec.?validation.?transitions.hasValue() && (oldObject == null || object.spec.?validation != oldObject.spec.?validation) ||
      has(object.spec.pin) && (oldObject == null || object.spec.?pin != oldObject.spec.?pin)
  - name: ownHead
    expression: "variables.exposesHead ? [object.metadata.?name.orValue('') + '.quorate'] : []"
  - name: references
    expression: variables.ownHead + variables.layerSecrets + variables.fileSecrets + variables.wholeSecrets + variables.gateSecrets
  {{- include "quorate.distinct" (list "secretNames" "references" $maxSecrets) | nindent 2 }}
  - name: accessToSecrets
    expression: authorizer.group('').resource('secrets').namespace(request.namespace)
  # Without a name, the check covers all Secrets of the namespace.
  - name: mayGetAllSecrets
    expression: variables.accessToSecrets.check('get').allowed()
  validations:
  # Other controllers act on Secrets by their labels and annotations: they copy them, or trust them.
  - expression: >-
      !has(object.spec.headTemplate) || variables.accessToSecrets.check('create').allowed()
    message: spec.headTemplate labels a Secret, so writing a config with it requires the right to create Secrets in this namespace
    reason: Forbidden
  - expression: '!variables.includesNeighbour || variables.mayGetAllSecrets'
    message: >-
      a configRef in the same namespace can read any of its Secrets, some of which you may not get: ask for the right to get all,
      or let somebody with that right write the config
    reason: Forbidden
  # The cost limits of CEL are 1,000,000 for an expression and 10,000,000 for all. A check costs
  # 350,000. So each expression has one check, and their number is limited.
  - expression: variables.secretNames.size() <= {{ $maxSecrets }} || variables.mayGetAllSecrets
    message: a config that refers to more than {{ $maxSecrets }} Secrets requires the right to get all Secrets of the namespace
    reason: Forbidden
  {{- range $index := until $maxSecrets }}
  - expression: >-
      variables.secretNames.size() <= {{ $index }} || variables.mayGetAllSecrets ||
      variables.accessToSecrets.name(variables.secretNames[{{ $index }}]).check('get').allowed()
    message: this config refers to a Secret that you may not get
    messageExpression: >-
      'this config refers to the Secret ' + variables.secretNames[{{ $index }}] + (variables.secretNames[{{ $index }}].endsWith('.quorate') ?
      ' (the published Secret of the config of that name)' : '') + ', which you may not get: ask for the right to get it, or let somebody with that right write the config'
    reason: Forbidden
  {{- end }}
---
{{ include "quorate.policyBinding" (list . "references") }}
{{- if .Values.clusterQuorums.enabled }}
---
# The same for kubeconfigs, which the operator uses for a ClusterQuorum.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "quorate.fullname" . }}-kubeconfigs
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [quorate.io]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE]
      resources: [clusterquorums]
  matchConditions:
  - name: changes-the-spec
    expression: oldObject == null || object.spec != oldObject.spec
  {{- with .Values.policies.references.exemptUsers }}
  - name: not-exempt
    expression: '!(request.userInfo.username in {{ toJson . }})'
  {{- end }}
  variables:
  - name: secretNames
    expression: object.spec.members.filter(member, has(member.kubeconfigSecretRef)).map(member, member.kubeconfigSecretRef.name)
  - name: accessToSecrets
    expression: authorizer.group('').resource('secrets').namespace(request.namespace)
  validations:
  {{- range $index := until 15 }}
  - expression: variables.secretNames.size() <= {{ $index }} || variables.accessToSecrets.name(variables.secretNames[{{ $index }}]).check('get').allowed()
    message: this ClusterQuorum uses a kubeconfig in a Secret that you may not get
    messageExpression: >-
      'this ClusterQuorum uses the kubeconfig in Secret ' + variables.secretNames[{{ $index }}] + ', which you may not get: ask for the right to get it, or let somebody with that right write the ClusterQuorum'
    reason: Forbidden
  {{- end }}
---
{{ include "quorate.policyBinding" (list . "kubeconfigs") }}
{{- end }}
{{- end }}
