{{/* Which containers get the files, and where. In Rust: libs/injection/src/files.rs. */}}
{{- define "quorate.injection.files" -}}
- name: ownInitContainers
  expression: >-
    variables.initContainers.filter(container, container.name != 'quorate-sidecar'
    && !(variables.hasInstaller && container.name in ['quorate-check', 'quorate-install']))
# The names of the init containers that start before the sidecar.
- name: earlier
  expression: variables.ownInitContainers.filter(container, !variables.isFirst).map(container, string(container.name))
# The containers that run while the sidecar does.
- name: peers
  expression: >-
    variables.ownInitContainers.filter(container, variables.isFirst || container.?restartPolicy.orValue('') == 'Always')
    + object.spec.containers
- name: readerNames
  expression: >-
    'containers' in variables.annotations ? variables.annotations['containers'].split(',').map(name, name.trim()) :
    variables.peers.map(container, string(container.name))
- name: readers
  expression: variables.peers.filter(container, container.name in variables.readerNames)
# The UID that the spec gives to each peer, or 0.
- name: users
  expression: >-
    variables.peers.map(container, [string(container.name), string(container.?securityContext.?runAsUser
    .orValue(object.spec.?securityContext.?runAsUser.orValue(0)))])
- name: sidecarUser
  expression: >-
    variables.settings['user'] != '' ? variables.settings['user'] : string(object.spec.?securityContext.?runAsUser.orValue(0))
# The mounts of the files: annotation, path, and the config if it is only one.
- name: mounts
  expression: >-
    [['path', variables.settings['path'], '']]
    + variables.annotations.transformList(name, _, name.startsWith('mount.'), string(name)).sort()
    .map(name, [name, variables.annotations[name], name.substring(6)])
# The settings of the ConfigMap and Secret volumes, by name.
- name: sources
  expression: >-
    variables.volumes.transformMapEntry(_, volume, has(volume.configMap) || has(volume.secret),
    {string(volume.name): has(volume.configMap) ? dyn(volume.configMap) : dyn(volume.secret)})
# Both spellings of the paths of mount.CONFIG.
- name: configPaths
  expression: variables.mounts.transformList(index, mount, index > 0, [string(mount[1]), string(mount[1]) + '/']).flatten()
# A workload must declare the volume that its fileKeyRef names. Injection replaces that volume.
- name: hasPlaceholder
  expression: >-
    variables.volumes.exists(volume, volume.name == 'quorate' && has(volume.emptyDir))
    && (variables.initContainers + object.spec.containers).all(container,
    container.?volumeMounts.orValue([]).all(mount, mount.name != 'quorate'))
- name: fileProblems
  expression: >-
    (variables.mounts.transformList(index, mount,
    index > 0 && !(mount[2] in variables.configs) ? 'quorate.io/' + mount[0] + ' names no config of quorate.io/config' :
    !mount[1].matches('^(/[A-Za-z0-9_.-]+)+$') || mount[1].matches('/[.][.]?(/|$)')
    || ['/dev', '/proc', '/sys', '/tools', '/var/run/secrets/kubernetes.io/serviceaccount', '/var/run/secrets/quorate.io']
    .exists(other, (other + '/').startsWith(mount[1] + '/') || (mount[1] + '/').startsWith(other + '/')) ?
    'quorate.io/' + mount[0] + ' must be an absolute path such as /etc/quorate, and none that the system or the sidecar uses' :
    variables.mounts.exists(before, other, before < index
    && ((other[1] + '/').startsWith(mount[1] + '/') || (mount[1] + '/').startsWith(other[1] + '/'))) ?
    'quorate.io/' + mount[0] + ' overlaps quorate.io/path or the mount of another config: each needs a directory of its own' :
    !variables.isInjected && variables.readers.exists(container, (index == 0 || !(container.name in variables.earlier))
    && container.?volumeMounts.orValue([]).exists(other, (other.mountPath + '/').startsWith(mount[1] + '/')
    && !({{ include "quorate.injection.givesWay" "other" }}))) ?
    'a container mounts something at or below ' + mount[1] + ' already: choose another quorate.io/' + mount[0] + (index == 0 ? '' :
    ', or let the config replace the volume at that path by quorate.io/volume.' + mount[2] + ', which keeps the mounts inside it') : '')

    + [!('containers' in variables.annotations) ? '' :
    !variables.readerNames.all(name, variables.peers.exists(container, container.name == name)) ?
    'quorate.io/containers must be names of containers that run while the sidecar does, with commas between' :
    variables.annotations[?'api'].orValue('unix') != 'unix' ?
    'quorate.io/containers needs quorate.io/api to be unix: every container could read the files from a port' :
    !variables.isInjected && (object.spec.?shareProcessNamespace.orValue(false) || object.spec.?hostPID.orValue(false))
    && variables.users.exists(hidden, !(hidden[0] in variables.readerNames)
    && (variables.execHooks.size() > 0 && hidden[1] == variables.sidecarUser
    || variables.users.exists(reader, reader[1] == hidden[1] && reader[0] in variables.readerNames))) ?
    'quorate.io/containers hides nothing from a container of the same user in a pod with shareProcessNamespace or hostPID:'
    + ' give the other containers a runAsUser of their own' : '']

    + (variables.ownInitContainers + object.spec.containers).map(container, container.?env.orValue([])
    .filter(variable, variable.?valueFrom.?fileKeyRef.?volumeName.orValue('') == 'quorate')
    .map(variable, container.name in variables.earlier ?
    'the variable ' + string(variable.name) + ' is read before the sidecar starts: set quorate.io/order: first' :
    (variables.startsByHook || variables.isInjected) && variable.valueFrom.fileKeyRef.path == '.started' ? '' :
    !variables.configs.exists(config, variable.valueFrom.fileKeyRef.path.startsWith(config + '/')) ?
    'the fileKeyRef of the variable ' + string(variable.name) + ' needs a path that begins with a config of quorate.io/config,'
    + ' such as web/app.env' : '')).flatten()
    ).filter(problem, problem != '')
{{- end }}

{{/* Whether the mount in this variable gives way to mount.CONFIG. */}}
{{- define "quorate.injection.givesWay" -}}
{{ . }}.mountPath in variables.configPaths && {{ . }}.name in variables.sources && {{ . }}.?subPath.orValue('') == '' && {{ . }}.?subPathExpr.orValue('') == ''
{{- end }}
