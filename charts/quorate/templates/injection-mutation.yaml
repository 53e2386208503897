{{- if eq (include "quorate.injection.mode" .) "policy" }}
{{- range $byAnnotation := list false true }}
{{- with $ }}
{{- $name := printf "%s-injection%s" (include "quorate.fullname" .) (ternary "-namespaces" "" $byAnnotation) }}
---
# Adds the sidecar, its volumes and the mounts to {{ ternary "annotated pods without the label" "labelled pods" $byAnnotation }}.
# The API server runs it, so there is no webhook that can fail.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: {{ $name }}
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  {{- if $byAnnotation }}
  # The parameters are in the policy. The API server looks for a ConfigMap before it looks at
  # matchConditions, so a missing one would stop all pods of the cluster.
  failurePolicy: Fail
  matchConstraints:
    {{- include "quorate.injection.unlabelled" . | nindent 4 }}
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE]}
  {{- else }}
  {{- include "quorate.injection.match" . | nindent 2 }}
  {{- end }}
  # Runs again after other plugins have changed the pod. A pod that has its sidecar stays as it is.
  reinvocationPolicy: IfNeeded
  matchConditions:
  {{- if $byAnnotation }}
  {{- include "quorate.injection.asksByAnnotation" . | nindent 2 }}
  {{- else }}
  - name: has-no-sidecar
    expression: "!{{ include "quorate.injection.hasSidecar" . }}"
  {{- end }}
  variables:
  - name: parameters
    expression: {{ ternary (include "quorate.injection.parameters" . | fromYaml | toJson) "params.data" $byAnnotation | quote }}
  {{- include "quorate.injection.variables" . | nindent 2 }}
  - name: hasFsGroup
    expression: object.spec.?securityContext.?fsGroup.hasValue()
  # The group of the files. Empty: the platform assigns one.
  - name: group
    expression: "variables.hasFsGroup ? string(object.spec.securityContext.fsGroup) : variables.settings['group']"
  - name: groupAs
    expression: >-
      !('group-as' in variables.annotations) && (variables.configs.size() == 0 || variables.replaced.size() > 0) ?
      'supplementalGroups' : variables.settings['group-as']
  # Whether containers get the folder with all configs.
  - name: hasFolder
    expression: >-
      variables.configs.exists(config, !(config in variables.replacingConfigs)) || variables.mounts.size() > 1
      || variables.startsByHook || ['api', 'containers', 'check-http'].exists(name, name in variables.annotations)
  - name: apiAddress
    expression: "variables.annotations['api'] == 'unix' ? 'unix:' + variables.settings['path'] + '/.api.sock' : variables.annotations['api']"
  - name: credentials
    expression: "['check-credentials', 'notify-credentials'].filter(name, name in variables.annotations)"
  # The containers without the files, which could read them with the pod's token.
  - name: deniedTheToken
    expression: >-
      (variables.ownInitContainers + object.spec.containers).filter(container,
      'containers' in variables.annotations && !has(object.spec.automountServiceAccountToken)
      && !(container.name in variables.readerNames) && container.?volumeMounts.orValue([]).all(mount,
      mount.mountPath != '/var/run/secrets/kubernetes.io/serviceaccount' || mount.name.startsWith('kube-api-access-')))
      .map(container, string(container.name))
  {{- include "quorate.injection.companionVariables" . | nindent 2 }}
  {{- include "quorate.injection.volumeVariables" . | nindent 2 }}
  {{- include "quorate.injection.resourceVariables" . | nindent 2 }}
  mutations:
  - patchType: JSONPatch
    jsonPatch:
      # A pod with problems stays unchanged, and the validation reports them. New items come first
      # in each list, so that what other admission plugins append has the same order whether this
      # policy or kubectl quorate injected the sidecar.
      expression: >-
        variables.excess != '' || variables.problems.size() > 0 ? [] :

        (has(object.spec.initContainers) ? [] : [JSONPatch{op: 'add', path: '/spec/initContainers', value: []}])
        + (!variables.hasInstaller ? [] :
        {{- include "quorate.injection.companionPatch" . | nindent 8 }})
        + (variables.replaced.size() == 0 ? [] :
        {{- include "quorate.injection.volumePatch" . | nindent 8 }})
        +
        {{- include "quorate.injection.resourcePatch" . | nindent 8 }}

        + (variables.hasFsGroup || variables.group == '' ? [] :
        (has(object.spec.securityContext) ? [] : [JSONPatch{op: 'add', path: '/spec/securityContext', value: Object.spec.securityContext{}}])
        + [variables.groupAs == 'fsGroup' ?
        JSONPatch{op: 'add', path: '/spec/securityContext/fsGroup', value: int(variables.group)} :
        JSONPatch{op: 'add', path: '/spec/securityContext/supplementalGroups', value: [int(variables.group)]
        + object.spec.?securityContext.?supplementalGroups.orValue([]).filter(other, other != int(variables.group))}])

        + variables.volumes.transformList(index, volume, volume.name == 'quorate',
        JSONPatch{op: 'remove', path: '/spec/volumes/' + string(index)})
        + (has(object.spec.volumes) ? [] : [JSONPatch{op: 'add', path: '/spec/volumes', value: []}])
        + (variables.deniedTheToken.size() == 0 ? [] : [JSONPatch{op: 'add', path: '/spec/volumes/0',
        value: Object.spec.volumes{name: 'quorate-no-token', emptyDir: Object.spec.volumes.emptyDir{medium: 'Memory', sizeLimit: '1Mi'}}}])
        + (!variables.hasInstaller ? [] : [JSONPatch{op: 'add', path: '/spec/volumes/0',
        value: Object.spec.volumes{name: 'quorate-check', emptyDir: Object.spec.volumes.emptyDir{medium: 'Memory'}}}])
        + [JSONPatch{op: 'add', path: '/spec/volumes/0', value: Object.spec.volumes{
        name: 'quorate-token',
        projected: Object.spec.volumes.projected{defaultMode: 420, sources: [
        Object.spec.volumes.projected.sources{
        serviceAccountToken: Object.spec.volumes.projected.sources.serviceAccountToken{path: 'token', expirationSeconds: 3607}},
        Object.spec.volumes.projected.sources{
        configMap: Object.spec.volumes.projected.sources.configMap{name: 'kube-root-ca.crt', items: [
        Object.spec.volumes.projected.sources.configMap.items{key: 'ca.crt', path: 'ca.crt'}]}},
        Object.spec.volumes.projected.sources{
        downwardAPI: Object.spec.volumes.projected.sources.downwardAPI{items: [
        Object.spec.volumes.projected.sources.downwardAPI.items{path: 'namespace',
        fieldRef: Object.spec.volumes.projected.sources.downwardAPI.items.fieldRef{fieldPath: 'metadata.namespace'}},
        Object.spec.volumes.projected.sources.downwardAPI.items{path: 'annotations',
        fieldRef: Object.spec.volumes.projected.sources.downwardAPI.items.fieldRef{fieldPath: 'metadata.annotations'}},
        Object.spec.volumes.projected.sources.downwardAPI.items{path: 'labels',
        fieldRef: Object.spec.volumes.projected.sources.downwardAPI.items.fieldRef{fieldPath: 'metadata.labels'}}]}}]}}},
        JSONPatch{op: 'add', path: '/spec/volumes/0', value: Object.spec.volumes{
        name: 'quorate',
        emptyDir: Object.spec.volumes.emptyDir{medium: 'Memory', sizeLimit: variables.settings['volume-size']}}}]

        {{- range $list := list "containers" "initContainers" }}
        + object.spec.?{{ $list }}.orValue([]).transformList(index, container, variables.hasFolder && container.name in variables.readerNames,
        (has(container.volumeMounts) ? [] : [JSONPatch{op: 'add', path: '/spec/{{ $list }}/' + string(index) + '/volumeMounts', value: []}])
        + (variables.mounts.size() == 1 || container.name in variables.earlier ? [] :
        container.?volumeMounts.orValue([]).transformList(place, mount, {{ include "quorate.injection.givesWay" "mount" }},
        JSONPatch{op: 'remove', path: '/spec/{{ $list }}/' + string(index) + '/volumeMounts/' + string(place)}).reverse())
        + variables.mounts.transformList(place, mount, place == 0 || !(container.name in variables.earlier),
        JSONPatch{op: 'add', path: '/spec/{{ $list }}/' + string(index) + '/volumeMounts/' + string(place), value:
        Object.spec.{{ $list }}.volumeMounts{name: 'quorate', mountPath: mount[1], readOnly: true,
        subPath: (place > 0 ? '.mounts/' : '') + string(mount[2]),
        subPathExpr: place == 0 && variables.startsByHook && !(container.name in variables.earlier) ? '$(QUORATE_STARTED)' : ''}})).flatten()
        + object.spec.?{{ $list }}.orValue([]).transformList(index, container, variables.startsByHook && !(container.name in variables.earlier),
        (has(container.env) ? [] : [JSONPatch{op: 'add', path: '/spec/{{ $list }}/' + string(index) + '/env', value: []}])
        + [JSONPatch{op: 'add', path: '/spec/{{ $list }}/' + string(index) + '/env/0', value:
        Object.spec.{{ $list }}.env{name: 'QUORATE_STARTED',
        valueFrom: Object.spec.{{ $list }}.env.valueFrom{
        fileKeyRef: Object.spec.{{ $list }}.env.valueFrom.fileKeyRef{volumeName: 'quorate', path: '.started', key: 'QUORATE_STARTED'}}}}]).flatten()
        + object.spec.?{{ $list }}.orValue([]).transformList(index, container, container.name in variables.deniedTheToken,
        (has(container.volumeMounts) ? [] : [JSONPatch{op: 'add', path: '/spec/{{ $list }}/' + string(index) + '/volumeMounts', value: []}])
        + container.?volumeMounts.orValue([]).transformList(place, mount, mount.mountPath == '/var/run/secrets/kubernetes.io/serviceaccount',
        JSONPatch{op: 'remove', path: '/spec/{{ $list }}/' + string(index) + '/volumeMounts/' + string(place)})
        + [JSONPatch{op: 'add', path: '/spec/{{ $list }}/' + string(index) + '/volumeMounts/0', value:
        Object.spec.{{ $list }}.volumeMounts{name: 'quorate-no-token', mountPath: '/var/run/secrets/kubernetes.io/serviceaccount', readOnly: true}}]).flatten()
        +
        {{- include "quorate.injection.lockPatch" $list | nindent 8 }}
        {{- end }}

        + [0, 1].filter(count, count < variables.helpers && variables.isFirst)
        .map(count, JSONPatch{op: 'move', from: variables.companionPath, path: '/spec/initContainers/0'})
        + [JSONPatch{op: 'add', path: '/spec/initContainers/' + (!variables.isFirst ? '-' : string(variables.helpers)),
        value: Object.spec.initContainers{
        name: 'quorate-sidecar',
        image: variables.parameters['image'],
        imagePullPolicy: variables.parameters['image-pull-policy'],
        restartPolicy: 'Always',
        args: (!variables.hasCompanion ? [] : ['--companion=/.quorate/socket/companion']
        + ('check-command' in variables.annotations ? ['--companion-checks'] : [])
        + ('notify-command' in variables.annotations ? ['--notify-command=' + variables.annotations['notify-command']] : []))
        + variables.volumeArguments
        + variables.mounts.transformList(place, mount, place > 0, '--mount=' + string(mount[2])),
        env: [['POD_NAME', 'metadata.name'], ['POD_NAMESPACE', 'metadata.namespace'], ['POD_UID', 'metadata.uid'],
        ['NODE_NAME', 'spec.nodeName']].map(pair, Object.spec.initContainers.env{
        name: pair[0],
        valueFrom: Object.spec.initContainers.env.valueFrom{
        fieldRef: Object.spec.initContainers.env.valueFrom.fieldRef{fieldPath: pair[1]}}})
        + ([['CONFIG', variables.configs.join(',')], ['DIRECTORY', variables.settings['path']],
        ['LISTEN', string(variables.parameters['listen']) + ':' + variables.settings['port']], ['LOG_FORMAT', string(variables.parameters['log-format'])]]
        + (variables.startsByHook ? [['STARTED_FILE', variables.settings['path'] + '/.started']] : [])
        + (variables.keptPrivate.size() > 0 ? [['PRIVATE_VOLUMES', variables.keptPrivate.join(',')]] : [])
        + variables.credentials.map(name, [name.upperAscii().replace('-', '_'), '/var/run/secrets/quorate.io/' + name])
        + {{ include "quorate.injection.table.passed" . }}
        .filter(name, name in variables.annotations)
        .map(name, [name.upperAscii().replace('-', '_'), name == 'api' ? string(variables.apiAddress) : variables.annotations[name]]))
        .map(pair, Object.spec.initContainers.env{name: 'QUORATE_' + pair[0], value: pair[1]}),
        ports: [Object.spec.initContainers.ports{name: 'quorate', containerPort: int(variables.settings['port'])}],
        resources:
        {{- include "quorate.injection.resources" (list "variables.requests" "variables.limits") | nindent 8 }},
        ?lifecycle: !variables.startsByHook ? optional.none() :
        optional.of(Object.spec.initContainers.lifecycle{postStart: Object.spec.initContainers.lifecycle.postStart{
        exec: Object.spec.initContainers.lifecycle.postStart.exec{command: ['/quorate-sidecar', '--await-start']}}}),
        ?startupProbe: variables.startsByHook ? optional.none() :
        optional.of(Object.spec.initContainers.startupProbe{periodSeconds: 1, timeoutSeconds: 30, failureThreshold: 600,
        exec: Object.spec.initContainers.startupProbe.exec{command: ['/quorate-sidecar', 'probe']}}),
        livenessProbe: Object.spec.initContainers.livenessProbe{periodSeconds: 30, timeoutSeconds: 5, failureThreshold: 3,
        httpGet: Object.spec.initContainers.livenessProbe.httpGet{path: '/livez', port: 'quorate'}},
        readinessProbe: Object.spec.initContainers.readinessProbe{periodSeconds: 5, timeoutSeconds: 5, failureThreshold: 2,
        httpGet: Object.spec.initContainers.readinessProbe.httpGet{path: '/readyz', port: 'quorate'}},
        securityContext:
        {{- include "quorate.injection.securityContext" . | nindent 8 }},
        terminationMessagePolicy: 'FallbackToLogsOnError',
        volumeMounts: [
        Object.spec.initContainers.volumeMounts{name: 'quorate', mountPath: variables.settings['path']},
        Object.spec.initContainers.volumeMounts{name: 'quorate-token',
        mountPath: '/var/run/secrets/kubernetes.io/serviceaccount', readOnly: true}]
        + variables.toolsVolumes.map(volume, Object.spec.initContainers.volumeMounts{name: string(volume.name), mountPath: '/tools',
        readOnly: true})
        + variables.credentials.map(name, Object.spec.initContainers.volumeMounts{name: variables.annotations[name],
        mountPath: '/var/run/secrets/quorate.io/' + name, readOnly: true})
        + variables.applications.map(container, Object.spec.initContainers.volumeMounts{name: 'quorate-check', subPath: 'socket',
        mountPath: '/.quorate/socket', readOnly: true})
        + (!variables.checksVolumes ? [] : [Object.spec.initContainers.volumeMounts{name: 'quorate-check', subPath: 'volumes', mountPath: '/.quorate/checked'}])
        + variables.replacedNames.map(name, Object.spec.initContainers.volumeMounts{name: name, mountPath: '/.quorate/volumes/' + name})
        }}]
  {{- if $byAnnotation }}
  # With the label, the pod is validated, listed and scraped like any other.
  - patchType: JSONPatch
    jsonPatch:
      expression: >-
        (has(object.metadata.labels) ? [] : [JSONPatch{op: 'add', path: '/metadata/labels', value: {}}])
        + [JSONPatch{op: 'add', path: '/metadata/labels/quorate.io~1inject', value: 'true'}]
  {{- end }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  {{- if $byAnnotation }}
  policyName: {{ $name }}
  {{- include "quorate.injection.served" . | indent 2 }}
  {{- else }}
  {{- include "quorate.injection.binding" . | nindent 2 }}
  {{- end }}
{{- end }}
{{- end }}
{{- end }}
