{{- if ne .Values.injection.mode "none" }}
# Tells whoever applies a workload what injection changes for its application. Warnings about pods
# would reach only their controller. In Rust: injection/src/warnings.rs.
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
  - name: annotations
    expression: object.spec.template.metadata.annotations
  - name: pod
    expression: dyn(object.spec.template.spec)
  - name: containers
    expression: variables.pod.?initContainers.orValue([]) + variables.pod.containers
  # The annotations that name volumes.
  - name: replacing
    expression: >-
      variables.annotations['quorate.io/config'].split(',').map(config, 'quorate.io/volume.' + config.trim())
      .filter(key, key in variables.annotations)
  # The volumes with a file whose mode keeps its group out.
  - name: private
    expression: >-
      variables.pod.?volumes.orValue([]).filter(volume, (has(volume.configMap) || has(volume.secret))
      && [has(volume.configMap) ? volume.configMap : volume.secret].exists(source, source.?defaultMode.orValue(420) / 32 % 2 == 0
      || source.?items.orValue([]).exists(item, item.?mode.orValue(420) / 32 % 2 == 0))).map(volume, string(volume.name))
  - name: bySubPath
    expression: >-
      variables.replacing.filter(key, !(key.replace('/volume.', '/revision.') in variables.annotations)
      && variables.annotations[key].split(',').exists(name, variables.containers.exists(container, container.?volumeMounts.orValue([])
      .exists(mount, mount.name == name.trim() && (has(mount.subPath) || has(mount.subPathExpr))))))
  - name: ofAnotherOwner
    expression: >-
      variables.replacing.filter(key, variables.annotations[key].split(',').exists(name, name.trim() in variables.private
      || variables.containers.exists(container, container.?securityContext.?runAsUser.orValue(variables.pod.?securityContext.?runAsUser.orValue(1)) == 0
      && container.?volumeMounts.orValue([]).exists(mount, mount.name == name.trim()))))
  {{- $parameters := include "quorate.webhook.parameters" . | fromJson }}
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
  - expression: >-
      !variables.getsFsGroup || variables.private.size() == 0 && !variables.pod.?volumes.orValue([]).exists(volume, has(volume.persistentVolumeClaim))
    message: "quorate.io/group-as is fsGroup, which changes group and modes of the pod's other volumes: set it to supplementalGroups"
  # These need the namespace or the previous workload, so the plugin does not repeat them.
  - expression: >-
      object.spec.template.metadata.?labels[?'quorate.io/inject'].hasValue()
      || namespaceObject.metadata.?labels[?'quorate.io/injection'].orValue('') == 'enabled'
      || variables.containers.exists(container, container.name == 'quorate-sidecar')
    message: >-
      quorate.io/config has no effect, because the pods lack the label quorate.io/inject: "true". Add it, or
      give the namespace the label quorate.io/injection: enabled
  - expression: >-
      request.kind.kind != 'Deployment' || oldObject == null || dyn(object.spec).?strategy.?type.orValue('') != 'Recreate'
      || !('quorate.io/check-command' in variables.annotations)
      || variables.annotations['quorate.io/check-command'] == oldObject.spec.template.?metadata.?annotations[?'quorate.io/check-command'].orValue('')
    message: >-
      quorate.io/check-command is new, and the strategy Recreate ends the old pods first: no pod runs until
      this check accepts the current files. Try the command with kubectl exec beforehand
---
{{ include "quorate.policyBinding" (list . "injection-warnings") | replace "[Deny]" "[Warn]" }}
{{- end }}
