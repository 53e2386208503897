{{- if .Values.policies.references.enabled }}
# The operator writes outputs and restarts workloads for the writer of a config, who must be allowed
# to do so too. It applies also while both features are off, since a stored spec takes effect later.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "quorate.fullname" . }}-delegation
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [quorate.io], apiVersions: ["*"], operations: [CREATE, UPDATE], resources: [distributedconfigs]}
  matchConditions:
  - name: delegates
    expression: has(object.spec.outputs) || has(object.spec.restart) || has(object.spec.workload)
  - name: changes-the-spec
    expression: oldObject == null || object.spec != oldObject.spec
  {{- with .Values.policies.references.exemptUsers }}
  - name: not-exempt
    expression: '!(request.userInfo.username in {{ toJson . }})'
  {{- end }}
  variables:
  - name: workloads
    expression: object.spec.?restart.?workloads.orValue([])
  validations:
  # Each expression has one check, as in the policy on references.
  {{- range $kind := list "ConfigMap" "Secret" }}
  {{- range $verb := list "create" "update" }}
  - expression: >-
      object.spec.?outputs.orValue([]).all(output, output.kind != '{{ $kind }}') ||
      authorizer.group('').resource('{{ lower $kind }}s').namespace(request.namespace).check('{{ $verb }}').allowed()
    message: 'spec.outputs has a {{ $kind }}, and you may not {{ $verb }} {{ $kind }}s: ask for this right, or let somebody who has it write the config'
    reason: Forbidden
  {{- end }}
  {{- end }}
  - expression: >-
      !has(object.spec.workload) || authorizer.group('apps').resource(object.spec.workload.kind.lowerAscii() + 's')
      .namespace(request.namespace).name(object.spec.workload.name).check('patch').allowed()
    message: 'spec.workload is a workload that you may not patch: ask for this right, or let somebody who has it write the config'
    reason: Forbidden
  # A policy cannot see which Secrets the workload uses.
  - expression: "!has(object.spec.workload) || authorizer.group('').resource('secrets').namespace(request.namespace).check('get').allowed()"
    message: 'spec.workload can read any Secret of the namespace, some of which you may not get: ask for the right to get all, or annotate the workload instead'
    reason: Forbidden
  {{- range $index := until 16 }}
  {{- $workload := printf "variables.workloads[%d]" $index }}
  - expression: >-
      variables.workloads.size() <= {{ $index }} ||
      authorizer.group({{ $workload }}.kind == 'Rollout' ? 'argoproj.io' : 'apps').resource({{ $workload }}.kind.lowerAscii() + 's')
      .namespace(request.namespace).name({{ $workload }}.name).check('patch').allowed()
    message: 'spec.restart.workloads[{{ $index }}] is a workload that you may not patch: ask for this right, or let somebody who has it write the config'
    reason: Forbidden
  {{- end }}
---
{{ include "quorate.policyBinding" (list . "delegation") }}
{{- end }}
