{{- if and .Values.clusterQuorums.enabled .Values.policies.heads.enabled }}
# The members of a ClusterQuorum receive the content of its configs, and decide what their pods
# read. So choosing them requires the same right as being one.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "quorate.fullname" . }}-clusterquorums
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [quorate.io], apiVersions: ["*"], operations: [CREATE, UPDATE, DELETE], resources: [clusterquorums]}
  matchConditions:
  - name: changes-the-members
    expression: request.operation != 'UPDATE' || object.spec != oldObject.spec
  - name: not-by-a-controller
    expression: '!({{ include "quorate.isController" . }})'
  {{- with .Values.policies.heads.exemptUsers }}
  - name: not-exempt
    expression: '!(request.userInfo.username in {{ toJson . }})'
  {{- end }}
  validations:
  - expression: {{ include "quorate.mayDecide" . }}
    message: >-
      the members of a ClusterQuorum read and decide its configs, so writing one requires the verb decide on acceptors: ask for
      the ClusterRole {{ include "quorate.fullname" . }}-clusterquorums in this namespace
    reason: Forbidden
---
{{ include "quorate.policyBinding" (list . "clusterquorums") }}
---
# Members create and read Secrets to exchange content. Kubernetes would fill a Secret of this type
# with a token of any service account of the namespace.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "quorate.fullname" . }}-member-tokens
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [""], apiVersions: ["*"], operations: [CREATE], resources: [secrets]}
  matchConditions:
  - name: requests-a-token
    expression: object.?type.orValue('') == 'kubernetes.io/service-account-token'
  validations:
  # An account that may update Secrets has its rights on them from another role.
  - expression: >-
      !{{ include "quorate.mayDecide" . }} ||
      authorizer.group('').resource('secrets').namespace(request.namespace).check('update').allowed()
    message: a member of a ClusterQuorum may not create tokens of service accounts
    reason: Forbidden
---
{{ include "quorate.policyBinding" (list . "member-tokens") }}
{{- end }}
