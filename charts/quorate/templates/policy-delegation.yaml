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
---
# Commands on the config of a protected workload replace its pods or choose their content, and so
# does the end of that config. They need the rights that would have this effect without Quorate.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "quorate.fullname" . }}-commands
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [quorate.io], apiVersions: ["*"], operations: [UPDATE, DELETE], resources: [distributedconfigs]}
  matchConditions:
  - name: protects-a-workload
    expression: has(oldObject.spec.workload)
  - name: not-by-a-controller
    expression: '!({{ include "quorate.isController" . }})'
  - name: not-exempt
    expression: '!(request.userInfo.username in {{ append (.Values.policies.references.exemptUsers | default list) (include "quorate.operatorUser" .) | toJson }})'
  variables:
  {{- range $name, $verb := dict "mayPatch" "patch" "mayDelete" "delete" }}
  - name: {{ $name }}
    expression: >-
      authorizer.group('apps').resource(oldObject.spec.workload.kind.lowerAscii() + 's')
      .namespace(request.namespace).name(oldObject.spec.workload.name).check('{{ $verb }}').allowed()
  {{- end }}
  - name: commands
    expression: >-
      ['abort', 'undo', 'retry', 'promote', 'force-promote', 'allow'].filter(command, object != null &&
      !(object.metadata.?annotations[?('quorate.io/' + command)].orValue('') in ['', oldObject.metadata.?annotations[?('quorate.io/' + command)].orValue('')]))
  validations:
  - expression: >-
      object == null || !('undo' in variables.commands) && !('retry' in variables.commands) &&
      object.metadata.?annotations[?'quorate.io/paused'] == oldObject.metadata.?annotations[?'quorate.io/paused'] &&
      object.spec.?workload == oldObject.spec.?workload || variables.mayPatch
    message: >-
      this config protects a workload that you may not patch, so you cannot undo, retry or pause its changes, or change
      spec.workload: ask for this right, or let somebody who has it do so
    reason: Forbidden
  # An approver needs no other right.
  - expression: variables.commands.size() == 0 || variables.mayPatch || authorizer.requestResource.check('resume').allowed()
    message: >-
      this config protects a workload that you may not patch, so aborting, promoting or allowing a change requires the verb resume on
      distributedconfigs: ask for one of these rights
    reason: Forbidden
  # An owner that does not exist has the config deleted.
  - expression: >-
      object != null && object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences || variables.mayPatch || variables.mayDelete
    message: >-
      this config protects a workload that you may neither patch nor delete, so you cannot delete the config or change its
      owners: ask for one of these rights
    reason: Forbidden
---
{{ include "quorate.policyBinding" (list . "commands") }}
{{- end }}
