{{- if .Values.policies.heads.enabled }}
# Only the operator writes heads, candidates and history entries (Secrets of the types quorate.io/…).
# Otherwise everybody who may write Secrets could change or delete the files that pods read.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "quorate.fullname" . }}-heads
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE, DELETE]
      resources: [secrets]
  matchConditions:
  # A Secret's type never changes. The name counts too, since kubelet mounts a Secret of any type.
  - name: has-type-or-name-of-quorate
    expression: >-
      (object == null ? oldObject : object).?type.orValue('').startsWith('quorate.io/') || request.operation == 'CREATE' &&
      object.metadata.?name.orValue('').matches('[.]quorate(-next|-[ra][0-9]+|-c[0-9a-f]{32})?$')
  - name: not-by-the-operator
    expression: request.userInfo.username != '{{ include "quorate.operatorUser" . }}'
  # The other members of a ClusterQuorum store here the content that all decide on.
  - name: not-by-a-member
    expression: >-
      !(request.operation == 'CREATE' && object.?type.orValue('') == 'quorate.io/agreed' &&
      object.metadata.?name.orValue('').matches('[.]quorate-[ac][0-9a-f]+$') &&
      {{ include "quorate.mayDecide" . }})
  - name: not-by-a-controller
    expression: '!({{ include "quorate.isController" . }})'
  - name: not-a-recovery
    expression: '!({{ include "quorate.isRecovery" . }})'
  {{- with .Values.policies.heads.exemptUsers }}
  - name: not-exempt
    expression: '!(request.userInfo.username in {{ toJson . }})'
  {{- end }}
  variables:
  - name: secret
    expression: 'object == null ? oldObject : object'
  - name: isErasable
    expression: >-
      request.operation == 'DELETE' && request.?name.orValue('') != '' &&
      oldObject.type in ['quorate.io/revision', 'quorate.io/candidate', 'quorate.io/version', 'quorate.io/failure', 'quorate.io/inputs']
  validations:
  # The past can be erased by name, with Quorate's own verb. Unchanged updates are allowed too: they
  # encrypt Secrets with a new key.
  - expression: >-
      variables.isErasable && authorizer.group('quorate.io').resource('distributedconfigs').namespace(request.namespace).check('erase').allowed() ||
      request.operation == 'UPDATE' && object.?data == oldObject.?data && object.?immutable == oldObject.?immutable &&
      object.metadata.?annotations == oldObject.metadata.?annotations && object.metadata.?labels == oldObject.metadata.?labels &&
      object.metadata.?finalizers == oldObject.metadata.?finalizers &&
      object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences
    message: only Quorate's operator may write Secrets of the types quorate.io/…
    messageExpression: >-
      'Secret ' + variables.secret.metadata.?name.orValue('') +
      (variables.secret.type.startsWith('quorate.io/') ? ' is of type ' + variables.secret.type : ' has a reserved name') +
      (variables.isErasable ? ', whose deletion requires the verb erase on distributedconfigs: ask somebody with the ClusterRole admin to run `kubectl quorate erase`' :
      ', which only Quorate\'s operator may write and delete: change or delete the DistributedConfig ' +
      variables.secret.metadata.?labels[?'quorate.io/config'].orValue('that owns it') + ' instead') + '{{ include "quorate.recoveryHint" . }}'
    reason: Forbidden
---
{{ include "quorate.policyBinding" (list . "heads") }}
{{- if .Values.clusterQuorums.enabled }}
---
# The acceptor of a config decides what its pods read, so only the operators of the members may
# write it. Acceptors of locks and counters belong to their users.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "quorate.fullname" . }}-acceptors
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
      resources: [acceptors]
  matchConditions:
  - name: decides-on-a-config
    # Also the registry of these acceptors.
    expression: object.metadata.?name.orValue('config.').matches('^config(-registry)?[.]')
  {{- with .Values.policies.heads.exemptUsers }}
  - name: not-exempt
    expression: '!(request.userInfo.username in {{ toJson . }})'
  {{- end }}
  validations:
  - expression: {{ include "quorate.mayDecide" . }}
    messageExpression: >-
      'Acceptor ' + object.metadata.?name.orValue('') + ' decides what the pods of a DistributedConfig read. Only the operators of the ' +
      'members of its ClusterQuorum may write it: they have the verb decide on acceptors (ClusterRole {{ include "quorate.fullname" . }}-members)'
    message: only the operators of a ClusterQuorum's members may write the acceptor of a config
    reason: Forbidden
---
{{ include "quorate.policyBinding" (list . "acceptors") }}
{{- end }}
{{- end }}
