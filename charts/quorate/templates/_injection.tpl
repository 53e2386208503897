{{/* Shared by the mutation and the validation, so that both always agree. cli/src/inject implements
     the same in Rust, with the same messages. The pods in tests/injection go through both. */}}

{{/* The CEL variables. */}}
{{- define "quorate.injection.variables" -}}
# The pod's annotations, without their prefix.
- name: annotations
  expression: >-
    object.metadata.?annotations.orValue({})
    .transformMapEntry(name, text, name.startsWith('quorate.io/'), {name.substring(11): string(text)})
# The values of the annotations, or their defaults.
- name: settings
  expression: >-
    ['path', 'order', 'port', 'user', 'memory-request', 'memory-limit', 'cpu-request', 'cpu-limit', 'volume-size']
    .transformMapEntry(_, name, {name: variables.annotations[?name].orValue(string(params.data[name]))})
- name: configs
  expression: variables.annotations[?'config'].orValue('').split(',').map(name, name.trim())
- name: initContainers
  expression: object.spec.?initContainers.orValue([])
- name: volumes
  expression: object.spec.?volumes.orValue([])
- name: isInjected
  expression: variables.initContainers.exists(container, container.name == 'quorate-sidecar')
- name: isFirst
  expression: variables.settings['order'] == 'first'
# The containers that can read the files: all that run after the sidecar has started.
- name: readers
  expression: >-
    variables.initContainers.filter(container, container.name != 'quorate-sidecar'
    && (variables.isFirst || container.?restartPolicy.orValue('') == 'Always')) + object.spec.containers
# The native sidecars that start before this one.
- name: earlierSidecars
  expression: >-
    variables.initContainers.filter(container, container.name != 'quorate-sidecar' && !variables.isFirst
    && container.?restartPolicy.orValue('') == 'Always')
- name: execHooks
  expression: "['check-exec', 'notify-exec'].filter(name, name in variables.annotations)"
- name: toolsVolumes
  expression: variables.volumes.filter(volume, volume.name == variables.annotations[?'tools-volume'].orValue(''))
- name: invalidQuantities
  expression: >-
    {{- $memory := "[1-9][0-9]{0,11}(Ki|Mi|Gi|k|M|G)?" }}
    ['memory-request', 'memory-limit'].filter(name, !variables.settings[name].matches('^({{ $memory }})?$'))
    + ['volume-size'].filter(name, !variables.settings[name].matches('^{{ $memory }}$'))
    + ['cpu-request', 'cpu-limit'].filter(name,
    !variables.settings[name].matches('^([1-9][0-9]{0,5}m?|[0-9]{1,3}[.][0-9]{1,3})?$'))
# The reasons why the pod cannot get a sidecar.
- name: problems
  expression: >-
    variables.annotations.transformList(name, _, !name.startsWith('revision.') && !(name in ['config', 'tools-volume', 'check-http', 'check-exec', 'notify-http',
    'notify-signal', 'notify-exec', 'hook-timeout', 'api', 'revision', 'fencing-token'] || name in variables.settings), name).sort()
    .map(name, 'quorate.io/' + name + ' is not an injection annotation')
    + variables.annotations.transformList(name, text, name.startsWith('revision.') && !text.matches('^[1-9][0-9]{0,17}$'), name).sort()
    .map(name, 'quorate.io/' + name + ' must be a revision such as 7')
    + variables.invalidQuantities.map(name, 'quorate.io/' + name + ' must be a quantity such as '
    + (name.startsWith('cpu-') ? '500m' : '64Mi'))
    + (variables.invalidQuantities.size() > 0 ? [] :
    [['memory-request', 'memory-limit'], ['cpu-request', 'cpu-limit'], ['volume-size', 'memory-limit']]
    .filter(pair, pair.all(name, variables.settings[name] != '')
    && quantity(variables.settings[pair[0]]).isGreaterThan(quantity(variables.settings[pair[1]])))
    .map(pair, 'quorate.io/' + pair[0] + ' must not be above quorate.io/' + pair[1]))
    + ['check-http', 'notify-http'].filter(name, name in variables.annotations
    && !variables.annotations[name].matches('^http://[A-Za-z0-9.:_\\[\\]-]+(/[A-Za-z0-9._~:/?&=%+,;@!*-]*)?$'))
    .map(name, 'quorate.io/' + name + ' must be an address such as http://host:8080/path')
    + variables.execHooks.filter(name, !variables.annotations[name].matches('^/tools/[!-~]+( +[!-~]+)*$'))
    .map(name, 'quorate.io/' + name + ' must be a program below /tools, where quorate.io/tools-volume is mounted,'
    + ' and its arguments')
    + [
    variables.configs == [''] ? 'quorate.io/config is missing: it names the configs to mount, such as web,db' :
    !variables.configs.all(name, name.matches('^[a-z0-9]([a-z0-9.-]{0,61}[a-z0-9])?$'))
    || variables.configs.distinct().size() < variables.configs.size() ?
    'quorate.io/config must be names of DistributedConfigs, each once, with commas between' : '',

    !variables.settings['path'].matches('^(/[A-Za-z0-9_.-]+)+$') || variables.settings['path'].matches('/[.][.]?(/|$)')
    || ['/dev', '/proc', '/sys', '/tools', '/var/run/secrets/kubernetes.io/serviceaccount']
    .exists(other, (other + '/').startsWith(variables.settings['path'] + '/')
    || (variables.settings['path'] + '/').startsWith(other + '/')) ?
    'quorate.io/path must be an absolute path such as /etc/quorate, and none that the system or the sidecar uses' : '',

    !(variables.settings['order'] in ['first', 'last']) ? 'quorate.io/order must be first or last' : '',

    !variables.settings['port'].matches('^[1-9][0-9]{3,4}$') || int(variables.settings['port']) > 65535
    || int(variables.settings['port']) < 1024 ? 'quorate.io/port must be 1024 to 65535' : '',

    !variables.settings['user'].matches('^[1-9][0-9]{0,8}$') ? 'quorate.io/user must be a UID other than 0' : '',

    !variables.annotations[?'hook-timeout'].orValue('10s').matches('^([1-9]|[123][0-9]|4[0-5])s$') ?
    'quorate.io/hook-timeout must be 1s to 45s' : '',

    !('api' in variables.annotations) ? '' : variables.annotations['api'] == 'unix' ?
    (variables.settings['path'].size() > 90 ? 'quorate.io/api as a socket needs a quorate.io/path of at most 90 characters' : '') :
    object.spec.?hostNetwork.orValue(false) ? 'quorate.io/api must be unix in a pod with hostNetwork: every process of the node could call a port' :
    !variables.annotations['api'].matches('^127[.]0[.]0[.]1:[1-9][0-9]{3,4}$')
    || int(variables.annotations['api'].substring(10)) > 65535 || int(variables.annotations['api'].substring(10)) < 1024
    || variables.annotations['api'].substring(10) == variables.settings['port'] ?
    'quorate.io/api must be unix, or 127.0.0.1 and a port from 1024 to 65535 other than quorate.io/port, such as 127.0.0.1:8082' : '',

    variables.annotations[?'check-http'].orValue('').matches('^http://(localhost|127[.][0-9.]+|\\[::1\\])(:|/|$)')
    && variables.earlierSidecars.size() == 0 ? 'quorate.io/check-http calls this pod itself, whose containers start only after'
    + ' the first check: call another pod, or a native sidecar that starts earlier (quorate.io/order: last)' : '',

    !('notify-signal' in variables.annotations) ? '' :
    !variables.annotations['notify-signal'].matches('^(SIG)?(HUP|INT|QUIT|TERM|USR1|USR2|WINCH):[!-~]+$') ?
    'quorate.io/notify-signal must be a signal and a program such as HUP:nginx' :
    !object.spec.?shareProcessNamespace.orValue(false) ?
    'quorate.io/notify-signal needs shareProcessNamespace: true in the spec of the pod' :
    !variables.readers.exists(container, string(container.?securityContext.?runAsUser
    .orValue(object.spec.?securityContext.?runAsUser.orValue(0))) == variables.settings['user']) ?
    'quorate.io/notify-signal reaches only processes of the same user, and no container has runAsUser '
    + variables.settings['user'] + ': give the UID of the program as quorate.io/user, and as runAsUser of its container' : '',

    'tools-volume' in variables.annotations ?
    (variables.toolsVolumes.size() == 0 ? 'quorate.io/tools-volume names no volume of the pod' :
    variables.isFirst && has(variables.toolsVolumes[0].emptyDir) ? 'quorate.io/tools-volume is an emptyDir, which is empty when the'
    + ' sidecar starts: fill it in an init container with quorate.io/order: last, or use an image volume' : '') :
    variables.execHooks.size() > 0 ? 'quorate.io/' + variables.execHooks[0] + ' needs quorate.io/tools-volume: the image of the'
    + ' sidecar has no programs, so name a volume of the pod with yours, such as an image volume' : '',

    !variables.isInjected && (object.spec.containers.exists(container, container.name == 'quorate-sidecar')
    || variables.volumes.exists(volume, volume.name in ['quorate', 'quorate-token'])) ?
    'the names quorate-sidecar (of a container), quorate and quorate-token (of volumes) are those of injection: use others' : '',

    !variables.isInjected && variables.readers.exists(container, container.?volumeMounts.orValue([]).exists(mount,
    mount.mountPath != '/var/run/secrets/kubernetes.io/serviceaccount'
    && (mount.mountPath + '/').startsWith(variables.settings['path'] + '/'))) ?
    'a container mounts something at or below ' + variables.settings['path'] + ' already: choose another quorate.io/path' : ''
    ].filter(problem, problem != '')
{{- end }}

{{/* The parameters. Pods can override those from path on, by annotations of the same names. */}}
{{- define "quorate.injection.parameters" -}}
image: {{ include "quorate.image" (list . .Values.sidecar.image) | quote }}
image-pull-policy: {{ .Values.sidecar.image.pullPolicy | quote }}
listen: {{ .Values.injection.listen | quote }}
log-format: {{ .Values.injection.log.format | quote }}
{{- with .Values.injection.defaults }}
path: {{ .path | quote }}
order: {{ .order | quote }}
port: {{ .port | toString | quote }}
user: {{ .user | toString | quote }}
volume-size: {{ .volumeSize | quote }}
{{- end }}
{{- range $name := list "cpu" "memory" }}
{{ $name }}-request: {{ dig "requests" $name "" ($.Values.sidecar.resources | default dict) | toString | quote }}
{{ $name }}-limit: {{ dig "limits" $name "" ($.Values.sidecar.resources | default dict) | toString | quote }}
{{- end }}
{{- end }}

{{/* The name contains a hash of the parameters. When an API server (Kubernetes 1.37) has lost all
     policies with parameters, as after an uninstallation, it stops watching their ConfigMaps and
     never starts again. It would use the old content of a ConfigMap forever, but it reads one with
     a new name. */}}
{{- define "quorate.injection.parametersName" -}}
{{ include "quorate.fullname" . }}-injection-{{ include "quorate.injection.parameters" . | sha256sum | trunc 10 }}
{{- end }}

{{/* The parts that both policies have in common. */}}
{{- define "quorate.injection.match" -}}
# If the parameters are missing or an expression fails, labelled pods are rejected, so that none
# starts without its files.
failurePolicy: Fail
paramKind: {apiVersion: v1, kind: ConfigMap}
matchConstraints:
  objectSelector:
    matchLabels: {quorate.io/inject: "true"}
  resourceRules:
  - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE]}
{{- end }}

{{- define "quorate.injection.binding" -}}
policyName: {{ include "quorate.fullname" . }}-injection
paramRef:
  name: {{ include "quorate.injection.parametersName" . }}
  namespace: {{ .Release.Namespace }}
  parameterNotFoundAction: Deny
{{- with .Values.operator.namespaces }}
matchResources:
  namespaceSelector:
    matchExpressions:
    - {key: kubernetes.io/metadata.name, operator: In, values: {{ toJson . }}}
{{- end }}
{{- end }}
