{{- if .Values.policies.references.enabled }}
{{- $maxConfigs := 16 }}
{{- $controllers := list "system:kube-controller-manager" }}
{{- range list "deployment" "statefulset" "daemon-set" }}
{{- $controllers = append $controllers (printf "system:serviceaccount:kube-system:%s-controller" .) }}
{{- end }}
# A pin opens an old revision to the config's pods, and a workload that is restarted can roll the
# config back. So both require what spec.pin requires: `get` on the config's head. It
# applies also without workloads.enabled, since stored annotations take effect later.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "quorate.fullname" . }}-pins
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [apps], apiVersions: ["*"], operations: [CREATE, UPDATE], resources: [deployments, statefulsets, daemonsets, replicasets, controllerrevisions]}
    - {apiGroups: [argoproj.io], apiVersions: ["*"], operations: [CREATE, UPDATE], resources: [rollouts]}
  matchConditions:
  # Controllers copy templates that were checked.
  - name: not-exempt
    expression: '!(request.userInfo.username in {{ concat $controllers .Values.policies.references.exemptUsers | toJson }})'
  variables:
  - name: versions
    expression: '[dyn(object), oldObject == null ? dyn({}) : dyn(oldObject)]'
  # A ControllerRevision has the template below `data`, which may have any shape.
  - name: annotations
    expression: >-
      variables.versions.map(version, version.?data.orValue(version))
      {{- range list "spec" "template" "metadata" "annotations" }}
      .map(part, type(dyn(part)) == map && has(part.{{ . }}) ? dyn(part.{{ . }}) : dyn({}))
      {{- end }}
      .map(found, type(dyn(found)) == map ? dyn(found) : dyn({}))
  # The API server needs quadratic time for a long loop, so each has a limit.
  - name: isCrowded
    expression: variables.annotations[0].size() > 1000
  - name: newPins
    expression: >-
      variables.isCrowded ? [] :
      variables.annotations[0].filter(key, key.startsWith('quorate.io/revision.') && variables.annotations[0][?key] != variables.annotations[1][?key])
  - name: restartTexts
    expression: variables.versions.map(version, string(version.?metadata.?annotations[?'quorate.io/restart-on'].orValue('')))
  - name: restartOn
    expression: >-
      variables.restartTexts.map(text, text.split(',', 257)).map(names, names.size() > 256 ? [] : names.map(name, name.trim()))
  - name: newRestartOn
    expression: variables.restartOn[0].filter(name, name != '' && !(name in variables.restartOn[1]))
  - name: references
    expression: variables.newPins.map(key, key.substring(20)) + variables.newRestartOn
  {{- include "quorate.distinct" (list "configs" "references" $maxConfigs) | nindent 2 }}
  validations:
  - expression: >-
      !variables.isCrowded || variables.annotations[0] == variables.annotations[1] ||
      !'%s'.format([variables.annotations[0]]).contains('quorate.io/revision.')
    message: a pod template with quorate.io/revision.CONFIG can have 1000 annotations at most
  - expression: variables.restartOn[0].size() > 0 || variables.restartTexts[0] == variables.restartTexts[1]
    message: quorate.io/restart-on can have 256 names at most
  - expression: variables.newPins.all(key, variables.annotations[0][key].matches('^[1-9][0-9]{0,17}$'))
    message: quorate.io/revision.CONFIG must be a revision such as "7"
  - expression: variables.newRestartOn.all(name, name.matches('^[a-z0-9]([a-z0-9.-]{0,52}[a-z0-9])?$'))
    message: quorate.io/restart-on must be names of DistributedConfigs, of at most 54 characters, with commas between
  - expression: >-
      variables.configs.size() <= {{ $maxConfigs }} || authorizer.group('').resource('secrets').namespace(request.namespace).check('get').allowed()
    message: pinning or restarting on more than {{ $maxConfigs }} configs at once requires the right to get all Secrets of the namespace
    reason: Forbidden
  {{- range $index := until $maxConfigs }}
  - expression: >-
      variables.configs.size() <= {{ $index }} ||
      authorizer.group('').resource('secrets').namespace(request.namespace).name(variables.configs[{{ $index }}] + '.quorate').check('get').allowed()
    message: quorate.io/revision.CONFIG and quorate.io/restart-on require the right to get the Secret CONFIG.quorate
    messageExpression: >-
      'pinning or restarting on a config requires the right to get its published Secret, ' + variables.configs[{{ $index }}] + '.quorate: ask for this right'
    reason: Forbidden
  {{- end }}
---
{{ include "quorate.policyBinding" (list . "pins") }}
{{- end }}
