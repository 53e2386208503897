{{- if .Values.policies.writers.enabled }}
# A pod signs its writes with its uid: a lock in the annotation quorate.io/writer, and a counter in
# status.lastWrite.uid, since a write to a status drops annotations. The API server knows the pod by
# its token, so no pod can write in the name of another.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "quorate.fullname" . }}-writers
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [coordination.k8s.io]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE]
      resources: [leases]
    - apiGroups: [quorate.io]
      apiVersions: ["*"]
      operations: [UPDATE]
      resources: [distributedcounters/status]
  matchConditions:
  - name: has-writer
    expression: >-
      request.resource.resource == 'leases' ? 'quorate.io/writer' in object.metadata.?annotations.orValue({}) :
      object.?status.?lastWrite.?uid.hasValue()
  variables:
  - name: tokenClaims
    expression: request.userInfo.?extra.orValue({})
  - name: callerPodUIDs
    expression: variables.tokenClaims[?'authentication.kubernetes.io/pod-uid'].orValue([])
  - name: isLock
    expression: request.resource.resource == 'leases'
  - name: writer
    expression: "variables.isLock ? object.metadata.annotations['quorate.io/writer'] : object.status.lastWrite.uid"
  - name: oldAnnotations
    expression: 'oldObject == null ? {} : oldObject.metadata.?annotations.orValue({})'
  # Other clients, such as client-go's leader election and kubectl, keep the signature as it is.
  # That is allowed if what was signed stays the same: claims, a renewal, or the status.
  - name: keepsContent
    expression: >-
      !variables.isLock ? object.?status == oldObject.?status :
      oldObject != null && variables.oldAnnotations[?'quorate.io/writer'] == optional.of(variables.writer) &&
      ['quorate.io/lock', 'quorate.io/renewal'].all(key, object.metadata.?annotations[?key] == variables.oldAnnotations[?key])
  validations:
  - expression: variables.callerPodUIDs == [variables.writer] || variables.keepsContent
    message: the signature must be the uid of the pod that writes, or absent
    messageExpression: >-
      (variables.isLock ? 'annotation quorate.io/writer is ' : 'status.lastWrite.uid is ') +
      variables.writer + ', and this is ' + (variables.callerPodUIDs.size() > 0 ?
      'pod ' + variables.callerPodUIDs[0] : request.userInfo.username + ' (no token of a pod)') + ': a pod can only name itself; omit the signature'
    reason: Forbidden
---
{{ include "quorate.policyBinding" (list . "writers") }}
{{- end }}
