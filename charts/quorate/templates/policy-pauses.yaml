{{- if .Values.policies.pauses.enabled }}
# A pause step waits for a person's approval, which the author of a change must not be able to give
# just by being an editor. So ending or changing the step requires Quorate's own verb `resume`.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "quorate.fullname" . }}-pauses
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [quorate.io], apiVersions: ["*"], operations: [UPDATE], resources: [distributedconfigs]}
  matchConditions:
  - name: has-a-pause-step
    expression: oldObject.spec.?rollout.?steps.orValue([]).exists(step, has(step.pause))
  variables:
  - name: mayResume
    expression: >-
      authorizer.group('quorate.io').resource('distributedconfigs').namespace(request.namespace).name(request.name).check('resume').allowed()
  validations:
  - expression: >-
      ['quorate.io/resume', 'quorate.io/promote', 'quorate.io/force-promote'].all(command,
      object.metadata.?annotations[?command].orValue('') in ['', oldObject.metadata.?annotations[?command].orValue('')]) ||
      variables.mayResume
    message: >-
      this config has a pause step, so resuming or promoting its rollout requires the verb resume on distributedconfigs: ask
      somebody with the ClusterRole admin or {{ include "quorate.fullname" . }}-approver
    reason: Forbidden
  - expression: object.spec.?rollout == oldObject.spec.?rollout || variables.mayResume
    message: >-
      this config has a pause step, so changing its steps requires the verb resume on distributedconfigs, as does the rest of
      spec.rollout: ask somebody with the ClusterRole admin or {{ include "quorate.fullname" . }}-approver
    reason: Forbidden
  # The selector decides which pods a step's share refers to.
  - expression: object.spec.?selector == oldObject.spec.?selector || variables.mayResume
    message: >-
      this config has a pause step, so changing spec.selector requires the verb resume on distributedconfigs: ask
      somebody with the ClusterRole admin or {{ include "quorate.fullname" . }}-approver
    reason: Forbidden
  - expression: >-
      {{- include "quorate.mayChangeOwners" . | nindent 6 }}
    message: this config has a pause step, so giving it an owner requires the verb delete or resume on distributedconfigs
    reason: Forbidden
  # A pin publishes at once, even content that was rolled back.
  - expression: '!has(object.spec.pin) || object.spec.?pin == oldObject.spec.?pin || variables.mayResume'
    message: >-
      this config has a pause step, which spec.pin would pass, so it requires the verb resume on distributedconfigs: ask
      somebody with the ClusterRole admin or {{ include "quorate.fullname" . }}-approver
    reason: Forbidden
  - expression: >-
      object.metadata.?annotations[?'quorate.io/undo'].orValue('') in ['', oldObject.metadata.?annotations[?'quorate.io/undo'].orValue('')] ||
      variables.mayResume
    message: >-
      this config has a pause step, which an undo would pass, so it requires the verb resume on distributedconfigs: ask
      somebody with the ClusterRole admin or {{ include "quorate.fullname" . }}-approver
    reason: Forbidden
---
{{ include "quorate.policyBinding" (list . "pauses") }}
---
# Transition rules wait for the same approver, so an editor can neither skip nor weaken them.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "quorate.fullname" . }}-transitions
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [quorate.io], apiVersions: ["*"], operations: [UPDATE], resources: [distributedconfigs]}
  matchConditions:
  - name: has-transitions
    expression: dyn(oldObject.spec).?validation.?transitions.orValue([]).size() > 0
  variables:
  - name: mayResume
    expression: authorizer.requestResource.check('resume').allowed()
  validations:
  - expression: >-
      {{- include "quorate.mayChangeOwners" . | nindent 6 }}
    message: this config has transition rules, so giving it an owner requires the verb delete or resume on distributedconfigs
    reason: Forbidden
  # With spec.agreement, content can come from a cluster without these rules.
  - expression: >-
      ['quorate.io/allow', 'quorate.io/undo'].all(command,
      object.metadata.?annotations[?command].orValue('') in ['', oldObject.metadata.?annotations[?command].orValue('')]) &&
      dyn(oldObject.spec).validation.transitions.all(rule, rule in dyn(object.spec).?validation.?transitions.orValue([])) &&
      (!has(object.spec.pin) || object.spec.?pin == oldObject.spec.?pin) &&
      object.spec.?agreement == oldObject.spec.?agreement || variables.mayResume
    message: >-
      this config has transition rules, so changing them or spec.agreement, allowing a change and setting spec.pin require the
      verb resume on distributedconfigs: ask somebody with the ClusterRole admin or {{ include "quorate.fullname" . }}-approver
    reason: Forbidden
---
{{ include "quorate.policyBinding" (list . "transitions") }}
{{- end }}
