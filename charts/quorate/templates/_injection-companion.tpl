{{/* The companion, which runs checks and reload hooks in the application's image. In Rust, with the
     reasons: libs/injection/src/companion.rs. */}}
{{- define "quorate.injection.companion" -}}
# The container whose image the companion has, or none.
- name: applications
  expression: >-
    !variables.hasCompanion ? [] : variables.readers.filter(container, container.name == variables.annotations['check-container'])
- name: writable
  expression: "'check-writable' in variables.annotations ? variables.annotations['check-writable'].split(',').map(path, path.trim()) : []"
- name: companionMemory
  expression: variables.annotations[?'check-memory'].orValue('256Mi')
- name: hasCompanionNames
  expression: >-
    (variables.initContainers + object.spec.containers).exists(container, container.name in ['quorate-check', 'quorate-install'])
    || variables.volumes.exists(volume, volume.name == 'quorate-check')
- name: companionProblems
  expression: >-
    !variables.hasCompanion ?
    ['check-command', 'notify-command', 'gate-command', 'check-writable', 'check-memory', 'check-memory-request', 'check-cpu-request', 'check-cpu-limit']
    .filter(name, name in variables.annotations)
    .map(name, 'quorate.io/' + name + ' needs quorate.io/check-container, which names the container with the image') :

    ([variables.applications.size() == 0 ? 'quorate.io/check-container must name a container that gets the files' : '',

    !['check-command', 'notify-command', 'notify-signal', 'gate-command'].exists(name, name in variables.annotations) ?
    'quorate.io/check-container needs quorate.io/check-command, notify-command, notify-signal or gate-command' : '',

    variables.hasCompanionNames == variables.isInjected ? '' : variables.isInjected ?
    'quorate.io/check-container has no effect in a pod that has its sidecar already: inject the original manifest' :
    'quorate.io/check-container needs the names quorate-check and quorate-install: give containers and volumes others']

    + ['check-command', 'notify-command', 'gate-command'].filter(name, variables.hooks[name].exists(hook,
    !hook[1].matches(r'''^([^'"\\]|\\.|'[^']*'|"([^"\\]|\\.)*")+$''') || hook[1].startsWith('#')))
    .map(name, 'quorate.io/' + name + ' must be a command on each line, with all quotes closed')

    + [variables.writable.size() > 16 || variables.writable.filter(path,
    path.matches('^(/[A-Za-z0-9_.-]+)+$') && !path.matches('/[.][.]?(/|$)')
    && !(variables.mounts.map(mount, mount[1]) + ['/.quorate', '/dev', '/proc', '/sys', '/var/run/secrets/kubernetes.io/serviceaccount'])
    .exists(other, (path + '/').startsWith(other + '/'))).distinct().size() < variables.writable.size() ?
    'quorate.io/check-writable must be up to 16 different directories such as /tmp,/run, and none of a config or of the system' : '',

    !variables.companionMemory.matches('^((3[2-9]|[4-9][0-9]|[1-9][0-9]{2,5})Mi|[1-9][0-9]{0,2}Gi)$') ?
    'quorate.io/check-memory must be at least 32Mi, in Mi or Gi' : '']).filter(problem, problem != '')
{{- end }}

{{/* The variables that only the mutation needs. */}}
{{- define "quorate.injection.companionVariables" -}}
# The number of containers that come before the sidecar: the installer, and the companion.
- name: helpers
  expression: "variables.hasCompanion ? 2 : variables.hasInstaller ? 1 : 0"
# Where the last of them is until they are moved before the other init containers.
- name: companionPath
  expression: "'/spec/initContainers/' + string(variables.initContainers.size() + variables.helpers - 1)"
- name: checksVolumes
  expression: variables.hasCompanion && variables.replaced.size() > 0
- name: applicationPath
  expression: >-
    (object.spec.containers.transformList(index, container, container.name == variables.annotations['check-container'],
    '/spec/containers/' + string(index))
    + variables.initContainers.transformList(index, container, container.name == variables.annotations['check-container'],
    '/spec/initContainers/' + string(index)))[0]
# The folders of the companion's volume, and where they are mounted.
- name: companionFolders
  expression: >-
    [['bin', '/.quorate/bin'], ['socket', '/.quorate/socket'], ['empty', '/var/run/secrets/kubernetes.io/serviceaccount']]
    + variables.mounts.map(mount, [mount[2] == '' ? 'view' : 'view/' + string(mount[2]), string(mount[1])])
    + variables.writable.transformList(index, path, ['writable-' + string(index), string(path)])
- name: mountPoints
  expression: >-
    variables.companionFolders.map(folder, string(folder[1])) + ['/run/secrets']
    + variables.applications[0].?volumeMounts.orValue([]).map(mount, string(mount.mountPath))
- name: applicationVolumes
  expression: variables.applications[0].?volumeMounts.orValue([]).map(mount, string(mount.name))
- name: tokenVolumes
  expression: >-
    variables.volumes.filter(volume, volume.?projected.?sources.orValue([]).exists(source, has(source.serviceAccountToken)))
    .map(volume, string(volume.name))
{{- end }}

{{/* Appends installer and companion to the init containers. CEL cannot put parts of the pod into a
     value, so the patch copies them, before anything else has changed their place. */}}
{{- define "quorate.injection.companionPatch" -}}
{{- $mount := "Object.spec.initContainers.volumeMounts" -}}
{{- $token := "/var/run/secrets/kubernetes.io/serviceaccount" -}}
{{- $resources := include "quorate.injection.resources" (list "variables.companionRequests" "variables.companionLimits") -}}
[JSONPatch{op: 'add', path: '/spec/initContainers/-', value: Object.spec.initContainers{
name: 'quorate-install',
image: variables.parameters['image'],
imagePullPolicy: variables.parameters['image-pull-policy'],
args: ['install-companion', '/.quorate/bin/quorate-sidecar'] + (variables.checksVolumes ? variables.volumeArguments : []),
resources: {{ $resources }},
securityContext: {{ include "quorate.injection.securityContext" . }},
terminationMessagePolicy: 'FallbackToLogsOnError',
volumeMounts: [{{ $mount }}{name: 'quorate-check', subPath: 'bin', mountPath: '/.quorate/bin'},
{{ $mount }}{name: 'quorate-check', subPath: 'empty', mountPath: '{{ $token }}'}]
+ (variables.checksVolumes ? [{{ $mount }}{name: 'quorate-check', subPath: 'volumes', mountPath: '/.quorate/checked'}] : [])}}]

+ (!variables.hasCompanion ? [] : [JSONPatch{op: 'add', path: '/spec/initContainers/-', value: Object.spec.initContainers{
name: 'quorate-check',
restartPolicy: 'Always',
command: ['/.quorate/bin/quorate-sidecar', 'companion'],
args: (['socket=/.quorate/socket/companion', 'files=/.quorate/files', 'view=' + variables.settings['path'], 'memory=$(QUORATE_MEMORY)']
+ ['check-command', 'notify-signal', 'notify-command', 'gate-command'].filter(name, name in variables.annotations)
.map(name, name + '=' + variables.annotations[name])).map(option, '--' + option),
env: [Object.spec.initContainers.env{name: 'QUORATE_MEMORY', valueFrom: Object.spec.initContainers.env.valueFrom{
resourceFieldRef: Object.spec.initContainers.env.valueFrom.resourceFieldRef{resource: 'limits.memory', divisor: '1'}}}],
resources: {{ $resources }},
volumeMounts: (variables.hasFolder || variables.replacedNames.all(name, name in variables.applicationVolumes) ?
[{{ $mount }}{name: 'quorate', mountPath: '/.quorate/files', readOnly: true}] : [])
+ variables.companionFolders.map(folder,
{{ $mount }}{name: 'quorate-check', subPath: folder[0], mountPath: folder[1], readOnly: folder[0] in ['bin', 'empty']})
+ variables.applications[0].?volumeMounts.orValue([]).filter(mount, !(mount.name in variables.tokenVolumes)
&& !variables.writable.exists(path, mount.mountPath == path || mount.mountPath == path + '/')
&& !(mount.mountPath + '/').startsWith('{{ $token }}/') && !({{ include "quorate.injection.givesWay" "mount" }}))
.map(mount, mount.name in variables.replacedNames ? {{ $mount }}{name: 'quorate-check', mountPath: string(mount.mountPath), readOnly: true,
subPath: 'volumes/' + string(mount.name) + (mount.?subPath.orValue('') == '' ? '' : '/' + string(mount.subPath))} :
{{ $mount }}{name: string(mount.name), mountPath: string(mount.mountPath),
subPath: string(mount.?subPath.orValue('')), subPathExpr: string(mount.?subPathExpr.orValue('')),
readOnly: mount.?readOnly.orValue(false) || [string(mount.mountPath) + (mount.mountPath.endsWith('/') ? '' : '/')]
.all(inside, !variables.mountPoints.exists(other, other.startsWith(inside) && other != inside))})}}]
{{ range list "image" "imagePullPolicy" "workingDir" "envFrom" "securityContext" }}
+ variables.applications.filter(container, has(container.{{ . }})).map(container,
JSONPatch{op: 'copy', from: variables.applicationPath + '/{{ . }}', path: variables.companionPath + '/{{ . }}'})
{{- end }}
+ variables.applications[0].?env.orValue([]).transformList(index, variable,
!variable.?valueFrom.?fileKeyRef.hasValue() || !variables.isFirst && variable.valueFrom.fileKeyRef.volumeName != 'quorate',
JSONPatch{op: 'copy', from: variables.applicationPath + '/env/' + string(index), path: variables.companionPath + '/env/-'}))
{{- end }}
