{{- if and (ne .Values.injection.mode "none") (not (include "quorate.webhook" .)) }}
# Tells whoever applies a workload what injection changes for its application. Warnings about pods
# would reach only their controller. Where the operator serves a webhook, that tells them instead:
# operator/src/webhook/warnings.rs.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "quorate.fullname" . }}-injection-warnings
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
    - {apiGroups: [apps], apiVersions: [v1], resources: [deployments, statefulsets, daemonsets], operations: [CREATE, UPDATE]}
  matchConditions:
  - name: has-a-config
    expression: object.spec.template.?metadata.?annotations[?'quorate.io/config'].hasValue()
  variables:
  {{- include "quorate.injection.limits" "object.spec.template" | nindent 2 }}
  # A template beyond the limits counts as empty.
  - name: annotations
    expression: "variables.excess == '' ? variables.podAnnotations : {}"
  - name: pod
    expression: "variables.excess == '' ? variables.podSpec : {}"
  - name: containers
    expression: variables.pod.?initContainers.orValue([]) + variables.pod.?containers.orValue([])
  # The annotations that name volumes.
  - name: replacing
    expression: "variables.excess == '' ? variables.ownKeys.filter(key, key.startsWith('quorate.io/volume.')) : []"
  # The names of the volumes that each container mounts, that any mounts in part, and that root
  # mounts, as text between commas.
  - name: mounted
    expression: >-
      variables.containers.filter(container, !container.name.startsWith('quorate-'))
      .map(container, ',' + container.?volumeMounts.orValue([]).map(mount, string(mount.name)).join(',') + ',')
  - name: partial
    expression: >-
      ',' + variables.containers.map(container, container.?volumeMounts.orValue([])
      .filter(mount, has(mount.subPath) || has(mount.subPathExpr)).map(mount, string(mount.name)).join(',')).join(',') + ','
  - name: ofRoot
    expression: >-
      ',' + variables.containers.filter(container, container.?securityContext.?runAsUser.orValue(variables.pod.?securityContext.?runAsUser.orValue(1)) == 0)
      .map(container, container.?volumeMounts.orValue([]).map(mount, string(mount.name)).join(',')).join(',') + ','
  {{- $parameters := include "quorate.webhook.parameters" . | fromJson }}
  - name: sidecarUser
    expression: >-
      [variables.annotations[?'quorate.io/user'].orValue('{{ $parameters.user }}')]
      .map(user, user != '' ? string(user) : string(variables.pod.?securityContext.?runAsUser.orValue(0)))[0]
  # The same for the containers that may have another user than the sidecar.
  - name: ofOthers
    expression: >-
      ',' + variables.containers.filter(container, !container.?securityContext.?runAsUser.or(variables.pod.?securityContext.?runAsUser)
      .optMap(user, string(user) == variables.sidecarUser)
      .orValue(variables.annotations[?'quorate.io/user'].orValue('') != '' && !variables.pod.?securityContext.?fsGroup.hasValue()))
      .map(container, container.?volumeMounts.orValue([]).map(mount, string(mount.name)).join(',')).join(',') + ','
  - name: secrets
    expression: variables.pod.?volumes.orValue([]).filter(volume, has(volume.secret)).map(volume, string(volume.name))
  # The volumes with a file whose mode keeps its group out.
  - name: private
    expression: >-
      variables.pod.?volumes.orValue([]).filter(volume, (has(volume.configMap) || has(volume.secret))
      && [has(volume.configMap) ? volume.configMap : volume.secret].exists(source, source.?defaultMode.orValue(420) / 32 % 2 == 0
      || source.?items.orValue([]).exists(item, item.?mode.orValue(420) / 32 % 2 == 0))).map(volume, string(volume.name))
  - name: bySubPath
    expression: >-
      variables.replacing.filter(key, !(key.replace('/volume.', '/revision.') in variables.annotations)
      && variables.annotations[key].split(',').exists(name, name.trim() != '' && variables.partial.contains(',' + name.trim() + ',')))
  - name: ofAnotherOwner
    expression: >-
      variables.replacing.filter(key, variables.annotations[key].split(',').exists(name, name.trim() in variables.private
      && variables.ofOthers.contains(',' + name.trim() + ',')
      || name.trim() != '' && variables.ofRoot.contains(',' + name.trim() + ',')))
  - name: exposed
    expression: >-
      !variables.pod.?automountServiceAccountToken.orValue(true) || 'quorate.io/containers' in variables.annotations ? [] :
      variables.replacing.filter(key, variables.annotations[key].split(',').exists(name, name.trim() in variables.secrets
      && variables.mounted.exists(names, !names.contains(',' + name.trim() + ','))))
  - name: getsFsGroup
    expression: >-
      !variables.pod.?securityContext.?fsGroup.hasValue()
      && variables.annotations[?'quorate.io/group'].orValue('{{ $parameters.group }}') != ''
      && variables.annotations[?'quorate.io/group-as'].orValue(variables.replacing.size() > 0 ? '' : '{{ get $parameters "group-as" }}') == 'fsGroup'
  validations:
  - expression: variables.bySubPath.size() == 0
    messageExpression: >-
      variables.bySubPath.map(key, string(key) + ' is mounted by subPath, which gets changes only when the container restarts:'
      + ' name the workload in spec.restart of the config').join('; ')
  - expression: variables.ofAnotherOwner.size() == 0
    messageExpression: >-
      variables.ofAnotherOwner.map(key, string(key) + " gives files of the sidecar's user that their group can read: if a program insists on"
      + " its own files or root's, set quorate.io/user to its UID, or keep the plain volume").join('; ')
  - expression: variables.exposed.size() == 0
    messageExpression: >-
      variables.exposed.map(key, string(key) + " is a Secret that some containers do not mount, but can read with the pod's token:"
      + ' name the others in quorate.io/containers, or set automountServiceAccountToken: false').join('; ')
  - expression: >-
      !variables.getsFsGroup || variables.private.size() == 0 && !variables.pod.?volumes.orValue([]).exists(volume, has(volume.persistentVolumeClaim))
    message: "quorate.io/group-as is fsGroup, which changes group and modes of the pod's other volumes: set it to supplementalGroups"
  # This needs the previous workload, so the plugin does not repeat it.
  - expression: >-
      request.kind.kind != 'Deployment' || oldObject == null || dyn(object.spec).?strategy.?type.orValue('') != 'Recreate'
      || !('quorate.io/check-command' in variables.annotations)
      || variables.annotations['quorate.io/check-command'] == oldObject.spec.template.?metadata.?annotations[?'quorate.io/check-command'].orValue('')
    message: >-
      quorate.io/check-command is new, and the strategy Recreate ends the old pods first: no pod runs until
      this check accepts the current files. Try the command with kubectl exec beforehand
---
{{ include "quorate.policyBinding" (list . "injection-warnings") | replace "[Deny]" "[Warn]" }}
---
# Says when pods will be rejected or get no sidecar, and when a Guaranteed pod becomes Burstable.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "quorate.fullname" . }}-class-injection-warnings
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
    - {apiGroups: [apps], apiVersions: [v1], resources: [deployments, statefulsets, daemonsets], operations: [CREATE, UPDATE]}
    - {apiGroups: [batch], apiVersions: [v1], resources: [jobs, cronjobs], operations: [CREATE, UPDATE]}
    - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE]}
  {{- $template := "(request.kind.kind == 'Pod' ? dyn(object) : dyn(object.spec).?jobTemplate.?spec.orValue(dyn(object.spec)).template)" }}
  matchConditions:
  - name: asks-for-a-sidecar
    expression: >-
      ['quorate.io/config', 'quorate.io/api'].exists(name, {{ $template }}.?metadata.?annotations[?name].hasValue())
      && {{ $template }}.?metadata.?labels[?'quorate.io/inject'].orValue('true') == 'true'
      || {{ $template }}.?metadata.?labels[?'quorate.io/inject'].orValue('') == 'true'
  - name: is-not-by-a-controller
    expression: "!(request.kind.kind in ['Pod', 'Job']) || !has(object.metadata.ownerReferences)"
  variables:
  - name: template
    expression: {{ $template | quote }}
  {{- include "quorate.injection.limits" "variables.template" | nindent 2 }}
  - name: settings
    expression: >-
      { {{- range $name := list "cpu-request" "cpu-limit" "memory-limit" }}
      '{{ $name }}': string(variables.podAnnotations[?'quorate.io/{{ $name }}'].orValue('{{ get $parameters $name }}')),
      {{- end }}
      }
  {{- include "quorate.injection.class" . | nindent 2 }}
  - name: isLabelled
    expression: dyn(variables.template).?metadata.?labels[?'quorate.io/inject'].hasValue()
  validations:
  - expression: >-
      request.kind.kind == 'Pod' || !variables.isLabelled || variables.excess != '' || 'quorate.io/api' in variables.podAnnotations
      || string(variables.podAnnotations[?'quorate.io/config'].orValue('')).trim() != ''
    message: "its pods will be rejected: quorate.io/config is missing: it names the configs to mount, such as web,db"
  # This needs the namespace, so the plugin does not repeat it.
  - expression: >-
      request.kind.kind == 'Pod' || variables.isLabelled || !('quorate.io/config' in variables.podAnnotations)
      || !(request.namespace in {{ include "quorate.injection.exemptNamespaces" . }})
      || variables.excess != '' || variables.podContainers.exists(container, container.name == 'quorate-sidecar')
    message: >-
      quorate.io/config has no effect, because pods in this namespace also need the label
      quorate.io/inject: "true"
  - expression: >-
      variables.excess != '' || 'quorate.io/cpu-request' in variables.podAnnotations || !variables.isGuaranteed
      || ['cpu', 'memory'].exists(name, variables.classLimits[name].exists(amount, !amount.matches('^[0-9.]{1,12}[A-Za-z]{0,2}$')))
      || variables.keepsClass
    message: >-
      quorate.io/cpu-request stays low so that autoscalers see the application's load, which makes this Guaranteed pod
      Burstable: to keep the class, set it and quorate.io/cpu-limit to 100m, and scale by a ContainerResource metric
---
{{ include "quorate.policyBinding" (list . "class-injection-warnings") | replace "[Deny]" "[Warn]" }}
{{- end }}
