{{/* ConfigMap and Secret volumes that a config replaces. In Rust:
     libs/injection/src/volumes.rs. */}}
{{- define "quorate.injection.volumes" -}}
- name: replacingConfigs
  expression: variables.annotations.transformList(name, _, name.startsWith('volume.'), name.substring(7)).sort()
# The name and the config of each volume.
- name: replaced
  expression: >-
    variables.replacingConfigs.map(config, variables.annotations['volume.' + config].split(',')
    .map(name, [string(name.trim()), string(config)])).flatten()
- name: replacedNames
  expression: variables.replaced.map(volume, string(volume[0]))
- name: volumeProblems
  expression: >-
    variables.replacingConfigs.map(config, [variables.replaced.filter(volume, volume[1] == config).map(volume, string(volume[0]))].map(names,
    !(config in variables.configs) ? 'names no config of quorate.io/config' :
    variables.isInjected ? (names.exists(name, name in variables.sources) ?
    'has no effect in a pod that has its sidecar already: inject the original manifest' : '') :
    names.exists(name, !(name in variables.sources) || variables.replacedNames.filter(other, other == name).size() > 1) ?
    'must be names of ConfigMap or Secret volumes of the pod, each once, with commas between' :
    ['tools-volume', 'check-credentials'].exists(key, key in variables.annotations && variables.annotations[key] in names) ?
    'names the volume of quorate.io/tools-volume or check-credentials, which the sidecar needs before it has files: use another' :
    !variables.isFirst && variables.ownInitContainers.exists(container, container.?volumeMounts.orValue([]).exists(mount, mount.name in names)) ?
    'names a volume that an init container mounts before the sidecar starts: set quorate.io/order: first' :
    variables.applications.exists(container, container.?volumeMounts.orValue([])
    .exists(mount, mount.name in names && mount.?subPathExpr.orValue('') != '')) ?
    'names a volume that the container of quorate.io/check-container mounts by subPathExpr, which checks cannot follow: use subPath' : '')
    .filter(reason, reason != '').map(reason, 'quorate.io/volume.' + config + ' ' + reason)).flatten()
{{- end }}

{{/* The variables that only the mutation needs. */}}
{{- define "quorate.injection.volumeVariables" -}}
- name: addedPaths
  expression: variables.mounts.map(mount, string(mount[1])) + variables.writable.map(path, string(path))
# The volumes with a private mode that only containers of the sidecar's user mount.
- name: keptPrivate
  expression: >-
    variables.replacedNames.filter(name, [variables.sources[name]].exists(source, int(source.?defaultMode.orValue(420)) / 32 % 2 == 0
    || source.?items.orValue([]).exists(item, int(item.?mode.orValue(420)) / 32 % 2 == 0))
    && (variables.initContainers + object.spec.containers).all(container, !container.?volumeMounts.orValue([]).exists(mount, mount.name == name)
    || container.?securityContext.?runAsUser.or(object.spec.?securityContext.?runAsUser).optMap(user, string(user) == variables.sidecarUser)
    .orValue(variables.annotations[?'user'].orValue('') != '' && !object.spec.?securityContext.?fsGroup.hasValue())))
- name: volumeArguments
  expression: >-
    variables.replaced.map(volume, [variables.sources[volume[0]]].map(source,
    ['--volume=' + volume[0] + ':' + volume[1] + ':' + string(source.?defaultMode.orValue(420)) + (source.?optional.orValue(false) ? ':optional' : '')]
    + source.?items.orValue([]).map(item, '--volume-item=' + volume[0] + ':' + string(item.key) + ':'
    + string(item.?mode.orValue(source.?defaultMode.orValue(420))) + ':' + string(item.path))
    + (variables.initContainers + object.spec.containers).map(container, container.?volumeMounts.orValue([])
    .filter(mount, mount.name == volume[0]).map(mount,
    mount.?subPath.orValue('') != '' ? ['--volume-sub-path=' + volume[0] + ':' + string(mount.subPath)] :
    mount.?subPathExpr.orValue('') != '' ? [] :
    [string(mount.mountPath) + (mount.mountPath.endsWith('/') ? '' : '/')].map(inside,
    (container.volumeMounts.map(other, string(other.mountPath)) + variables.addedPaths).filter(path, path.startsWith(inside) && path != inside)
    .map(path, '--volume-mount-point=' + volume[0] + ':' + path.substring(inside.size())))[0]).flatten()).flatten())[0])
    .flatten().map(argument, string(argument).replace('$', '$$')).distinct()
{{- end }}

{{/* Changes the volumes and their mounts where they are, before anything else has moved them. */}}
{{- define "quorate.injection.volumePatch" -}}
variables.volumes.transformList(index, volume, volume.name in variables.replacedNames,
JSONPatch{op: 'replace', path: '/spec/volumes/' + string(index), value: Object.spec.volumes{name: string(volume.name),
emptyDir: Object.spec.volumes.emptyDir{medium: 'Memory', sizeLimit: variables.settings['volume-size']}}})
{{- range $list := list "containers" "initContainers" }}
+ object.spec.?{{ $list }}.orValue([]).transformList(index, container,
container.?volumeMounts.orValue([]).transformList(place, mount, mount.name in variables.replacedNames,
['/spec/{{ $list }}/' + string(index) + '/volumeMounts/' + string(place)].map(path, [
mount.?subPath.orValue('') != '' ? JSONPatch{op: 'add', path: path + '/subPath', value: 'files/' + string(mount.subPath)} :
mount.?subPathExpr.orValue('') != '' ? JSONPatch{op: 'add', path: path + '/subPathExpr', value: 'files/' + string(mount.subPathExpr)} :
JSONPatch{op: 'add', path: path + '/subPath', value: 'files'},
JSONPatch{op: 'add', path: path + '/readOnly', value: true}])[0]).flatten()).flatten()
{{- end }}
{{- end }}
