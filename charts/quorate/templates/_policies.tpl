{{/* Shared by the policies. Each CEL expression is one YAML string. */}}

{{/* Binds the policy of this name in the namespaces that the operator serves, and in further ones:
     include "quorate.policyBinding" (list . "heads" "a-namespace"). */}}
{{- define "quorate.policyBinding" -}}
{{- $root := index . 0 }}{{- $name := index . 1 }}{{- $further := slice . 2 -}}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ include "quorate.fullname" $root }}-{{ $name }}
  {{- include "quorate.annotations" (list $root) }}
  labels:
    {{- include "quorate.labels" $root | nindent 4 }}
spec:
  policyName: {{ include "quorate.fullname" $root }}-{{ $name }}
  validationActions: [Deny]
  {{- with $root.Values.operator.namespaces }}
  matchResources:
    namespaceSelector:
      matchExpressions:
      - {key: kubernetes.io/metadata.name, operator: In, values: {{ concat . $further | uniq | toJson }}}
  {{- end }}
{{- end }}

{{/* Whether Kubernetes' garbage collection makes the request. */}}
{{- define "quorate.isController" -}}
request.userInfo.username in ["system:serviceaccount:kube-system:generic-garbage-collector", "system:serviceaccount:kube-system:namespace-controller", "system:kube-controller-manager"]
{{- end }}

{{/* Whether the request is a manual repair. */}}
{{- define "quorate.isRecovery" -}}
request.userInfo.?groups.orValue([]).exists(group, group in {{ toJson .Values.policies.recoveryGroups }})
{{- end }}

{{/* How to repair manually, for messages in CEL strings. */}}
{{- define "quorate.recoveryHint" -}}
{{- with .Values.policies.recoveryGroups }} (for a manual repair, impersonate the group {{ first . }}: docs/security.md){{ end }}
{{- end }}

{{/* Whether the user may decide on the configs of ClusterQuorums. The verb is Quorate's own. */}}
{{- define "quorate.mayDecide" -}}
authorizer.group('quorate.io').resource('acceptors').namespace(request.namespace).check('decide').allowed()
{{- end }}
