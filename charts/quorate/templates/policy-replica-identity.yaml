{{- if .Values.policies.replicaIdentity.enabled }}
# A ConfigReplica contains a pod's vote, so only that pod may write it. The API server knows the pod
# by its token, which contains the pod's name and uid.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "quorate.fullname" . }}-replica-identity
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
      resources: [configreplicas]
  matchConditions:
  - name: not-by-a-controller
    expression: '!({{ include "quorate.isController" . }})'
  {{- with .Values.policies.replicaIdentity.exemptUsers }}
  - name: not-exempt
    expression: '!(request.userInfo.username in {{ toJson . }})'
  {{- end }}
  variables:
  - name: tokenClaims
    expression: request.userInfo.?extra.orValue({})
  - name: callerPodNames
    expression: variables.tokenClaims[?'authentication.kubernetes.io/pod-name'].orValue([])
  - name: callerPodUIDs
    expression: variables.tokenClaims[?'authentication.kubernetes.io/pod-uid'].orValue([])
  # The report of a pinned pod names the published Secret in place of the config.
  - name: head
    expression: >-
      'pinned' in object.spec.?features.orValue([]) ? object.spec.config : object.spec.config + '.quorate'
  - name: caller
    expression: >-
      variables.callerPodNames.size() > 0 ? 'pod ' + variables.callerPodNames[0] : request.userInfo.username + ' (no token of a pod)'
  validations:
  # Also checks the namespace, since a pod of another one may have rights here.
  - expression: >-
      variables.callerPodNames == [object.spec.pod] && variables.callerPodUIDs == [object.spec.podUID] &&
      request.userInfo.username.startsWith('system:serviceaccount:' + request.namespace + ':')
    message: only the pod that a ConfigReplica names may write it
    messageExpression: >-
      'this ConfigReplica is the report of pod ' + object.spec.pod + ' (uid ' + object.spec.podUID +
      '), and only that pod may write it, with the token that kubelet mounts; this is ' + variables.caller
    reason: Forbidden
  # Ensures that the ConfigReplica is deleted with the pod.
  - expression: >-
      object.metadata.?ownerReferences.orValue([]).size() == 1 &&
      object.metadata.ownerReferences.all(owner, owner.apiVersion == 'v1' && owner.kind == 'Pod' && owner.uid == object.spec.podUID)
    message: a ConfigReplica must have one owner, the pod that it names
    reason: Invalid
  - expression: object.metadata.?finalizers.orValue([]).size() == 0
    message: a ConfigReplica must have no finalizers, so that it is deleted with its pod
    reason: Invalid
  # With a free choice, a pod could take the name of another's report, or write any number of them.
  - expression: >-
      object.metadata.?name.orValue('') == object.spec.config + '.' + object.spec.podUID &&
      object.metadata.?labels[?'quorate.io/config'].orValue('') == object.spec.config
    message: a ConfigReplica must be named CONFIG.POD-UID, and have the label quorate.io/config=CONFIG
    reason: Invalid
  # The right to write ConfigReplicas covers all configs of the namespace.
  - expression: >-
      variables.head.endsWith('.quorate') &&
      authorizer.group('').resource('secrets').namespace(request.namespace).name(variables.head).check('watch').allowed()
    message: a pod may only report on a config that it may read
    messageExpression: >-
      variables.caller + ' may not watch Secret ' + variables.head + ', so it may not report on that config: ' +
      'add its service account to spec.access'
    reason: Forbidden
---
{{ include "quorate.policyBinding" (list . "replica-identity") }}
{{- end }}
