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
  {{- $selectors := list }}
  {{- with $root.Values.operator.namespaces }}
  {{- $selectors = append $selectors (list "In" (concat . $further | uniq)) }}
  {{- end }}
  {{- /* The other policies confine the operator or concern Quorate's own kinds, and stay everywhere. */}}
  {{- if and $root.Values.policies.excludedNamespaces (has $name (list "fencing" "heads" "locks" "pins" "writers")) }}
  {{- $selectors = append $selectors (list "NotIn" $root.Values.policies.excludedNamespaces) }}
  {{- end }}
  {{- with $selectors }}
  matchResources:
    namespaceSelector:
      matchExpressions:
      {{- range . }}
      - {key: kubernetes.io/metadata.name, operator: {{ first . }}, values: {{ last . | toJson }}}
      {{- end }}
  {{- end }}
{{- end }}

{{/* Whether Kubernetes' garbage collection makes the request. */}}
{{- define "quorate.isController" -}}
request.userInfo.username in ["system:serviceaccount:kube-system:generic-garbage-collector", "system:serviceaccount:kube-system:namespace-controller", "system:kube-controller-manager"]
{{- end }}

{{/* Whether the request is a manual repair. */}}
{{- define "quorate.isRecovery" -}}
{{ toJson (.Values.policies.recoveryGroups | default list) }}.exists(group, group in request.userInfo.?groups.orValue([]))
{{- end }}

{{/* How to repair manually, for messages in CEL strings. */}}
{{- define "quorate.recoveryHint" -}}
{{- with .Values.policies.recoveryGroups }} (for a manual repair, impersonate the group {{ first . }}: docs/reference/security.md){{ end }}
{{- end }}

{{/* Whether the user may decide on the configs of ClusterQuorums. The verb is Quorate's own. */}}
{{- define "quorate.mayDecide" -}}
authorizer.group('quorate.io').resource('acceptors').namespace(request.namespace).check('decide').allowed()
{{- end }}

{{/* Whether the user may give a config its new owners. One that does not exist has the config
     deleted, and a new config publishes at once. */}}
{{- define "quorate.mayChangeOwners" -}}
object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences ||
size(object.metadata.?ownerReferences.orValue([])) <= 16 &&
object.metadata.?ownerReferences.orValue([]).all(owner, owner in oldObject.metadata.?ownerReferences.orValue([])) ||
authorizer.requestResource.check('delete').allowed() || variables.mayResume
{{- end }}

{{/* An API server needs quadratic time for a long loop. So a policy that loops over these lists or
     maps has this variable and this validation, and loops only if `isSmall`. */}}
{{- define "quorate.isSmall" -}}
- name: isSmall
  expression: >-
    [dyn(object), dyn(oldObject)].all(version, version == null{{ range $index, $path := . }}
    {{ ternary "||" "&&" (eq $index 0) }} size(version.?{{ $path }}.orValue([])) <= 1000{{ end }})
{{- end }}

{{- define "quorate.mustBeSmall" -}}
- expression: variables.isSmall
  message: Quorate's operator may not write objects with more than 1000 {{ . }}
  reason: Forbidden
{{- end }}

{{/* CEL variables, of which the last has the distinct items of another variable: up to a limit, and
     one more. include "quorate.distinct" (list "result" "source" 24). Kubernetes 1.31 has no
     distinct(), so each step removes all copies of the first item. */}}
{{- define "quorate.distinct" -}}
{{- $result := index . 0 }}{{- $rests := list (printf "variables.%s" (index . 1)) }}
{{- range $step := until (index . 2) -}}
- {name: rest{{ $step }}, expression: "{{ last $rests }}.filter(item, item != {{ last $rests }}[0])"}
{{ $rests = append $rests (printf "variables.rest%d" $step) }}
{{- end -}}
- name: {{ $result }}
  expression: >-
    {{ first $rests }}.size() < 2 ? {{ first $rests }} :
    [{{ join ", " $rests }}].filter(rest, rest.size() > 0).map(rest, rest[0])
{{- end }}
