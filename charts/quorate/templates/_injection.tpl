{{/* Shared by the mutation and the validation, so that both always agree. libs/injection/src
     implements the same in Rust, with the same messages. The pods in tests/injection go
     through both. */}}

{{/* The CEL variables, which follow the variable `parameters`. */}}
{{- define "quorate.injection.variables" -}}
{{ include "quorate.injection.limits" "object" }}
# The pod's annotations, without their prefix.
- name: annotations
  expression: >-
    object.metadata.?annotations.orValue({})
    .transformMapEntry(name, text, name.startsWith('quorate.io/'), {{ include "quorate.compat.annotation" . }})
# The values of the annotations, or their defaults. OpenShift assigns users and groups by itself.
- name: settings
  expression: >-
    {{ include "quorate.injection.table.settings" . }}
    .transformMapEntry(_, name, {name: variables.annotations[?name].orValue(name in ['user', 'group']
    && has(namespaceObject.metadata.annotations) && 'openshift.io/sa.scc.uid-range' in namespaceObject.metadata.annotations ?
    '' : string(variables.parameters[name]))})
# A pod that wants only the local API has no config.
- name: configs
  expression: >-
    'api' in variables.annotations && variables.annotations[?'config'].orValue('').trim() == '' ? [] :
    variables.annotations[?'config'].orValue('').split(',').map(name, name.trim())
- name: initContainers
  expression: object.spec.?initContainers.orValue([])
- name: volumes
  expression: object.spec.?volumes.orValue([])
- name: isInjected
  expression: {{ include "quorate.injection.hasSidecar" . }}
- name: isFirst
  expression: variables.settings['order'] == 'first'
- name: startsByHook
  expression: >-
    variables.settings['startup'] == 'hook' || variables.parameters[?'auto-startup'].orValue('') == 'hook'
    && !variables.annotations.exists(name, name == 'startup' || name.startsWith('volume.'))
- name: hasCompanion
  expression: "'check-container' in variables.annotations"
# The names of the containers whose command runs under a lock.
- name: locked
  expression: variables.annotations.transformList(name, _, name.startsWith('lock.'), name.substring(5)).sort()
- name: hasInstaller
  expression: variables.hasCompanion || variables.locked.size() > 0
- name: execHooks
  expression: "['check-exec', 'notify-exec'].filter(name, name in variables.annotations)"
{{ include "quorate.injection.files" . }}
{{ include "quorate.injection.hooks" . }}
{{ include "quorate.injection.companion" . }}
{{ include "quorate.injection.platform" . }}
{{ include "quorate.injection.volumes" . }}
{{ include "quorate.injection.locks" . }}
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
    variables.annotations.transformList(name, _, !(name in {{ include "quorate.injection.table.names" . }}
    || {{ include "quorate.injection.table.families" . }}.exists(start, name.startsWith(start))), name).sort()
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
    + [
    variables.configs == [''] ? 'quorate.io/config is missing: it names the configs to mount, such as web,db' :
    !variables.configs.all(name, name.matches('^[a-z0-9]([a-z0-9.-]{0,61}[a-z0-9])?$'))
    || variables.configs.distinct().size() < variables.configs.size() ?
    'quorate.io/config must be names of DistributedConfigs, each once, with commas between' : '',

    !(variables.settings['order'] in ['first', 'last']) ? 'quorate.io/order must be first or last' : '',

    !variables.settings['port'].matches('^[1-9][0-9]{3,4}$') || int(variables.settings['port']) > 65535
    || int(variables.settings['port']) < 1024 ? 'quorate.io/port must be 1024 to 65535' : '',

    !('api' in variables.annotations) ? '' : variables.annotations['api'] == 'unix' ?
    (variables.settings['path'].size() > 90 ? 'quorate.io/api as a socket needs a quorate.io/path of at most 90 characters' : '') :
    object.spec.?hostNetwork.orValue(false) ? 'quorate.io/api must be unix in a pod with hostNetwork: every process of the node could call a port' :
    !variables.annotations['api'].matches('^127[.]0[.]0[.]1:[1-9][0-9]{3,4}$')
    || int(variables.annotations['api'].substring(10)) > 65535 || int(variables.annotations['api'].substring(10)) < 1024
    || variables.annotations['api'].substring(10) == variables.settings['port'] ?
    'quorate.io/api must be unix, or 127.0.0.1 and a port from 1024 to 65535 other than quorate.io/port, such as 127.0.0.1:8082' : '',

    !variables.isInjected && (object.spec.containers.exists(container, container.name == 'quorate-sidecar')
    || variables.volumes.exists(volume, volume.name in ['quorate-token', 'quorate-no-token'] || volume.name == 'quorate' && !variables.hasPlaceholder)) ?
    'the names quorate-sidecar (of a container), quorate, quorate-token and quorate-no-token (of volumes) are those of injection: use others' : ''
    ].filter(problem, problem != '')
    + variables.fileProblems + variables.hookProblems + variables.companionProblems + variables.platformProblems
    + variables.volumeProblems + variables.lockProblems
{{- end }}

{{/* The security context of the containers with the sidecar's image. */}}
{{- define "quorate.injection.securityContext" -}}
Object.spec.initContainers.securityContext{
runAsNonRoot: true,
?runAsUser: optional.ofNonZeroValue(variables.settings['user']).optMap(id, int(id)),
?runAsGroup: optional.ofNonZeroValue(variables.group).optMap(id, int(id)),
readOnlyRootFilesystem: true,
allowPrivilegeEscalation: false,
capabilities: Object.spec.initContainers.securityContext.capabilities{drop: ['ALL']},
seccompProfile: Object.spec.initContainers.securityContext.seccompProfile{type: 'RuntimeDefault'}}
{{- end }}

{{/* The parameters. Pods can override those from path on, by annotations of the same names. */}}
{{- define "quorate.injection.parameters" -}}
image: {{ include "quorate.image" (list . .Values.sidecar.image) | quote }}
image-pull-policy: {{ include "quorate.pullPolicy" (list . .Values.sidecar.image) | quote }}
listen: {{ .Values.injection.listen | quote }}
log-format: {{ .Values.injection.log.format | quote }}
{{- if eq (include "quorate.injection.autoStartup" .) "hook" }}
auto-startup: hook
{{- end }}
{{- with .Values.injection.defaults }}
path: {{ .path | quote }}
order: {{ .order | quote }}
startup: {{ eq (toString .startup) "hook" | ternary "hook" "probe" | quote }}
port: {{ .port | toString | quote }}
{{- /* Helm reads numbers as floats, and would write large ones with an exponent. */}}
user: "{{ with .user }}{{ int64 . }}{{ end }}"
group: "{{ with .group }}{{ int64 . }}{{ end }}"
group-as: {{ .groupAs | quote }}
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

{{/* The namespaces in which only a pod with the label gets a sidecar. The cluster and the operator
     need their pods in order to recover, so an annotation alone must not make them depend on Quorate.
     operator/src/webhook/warnings.rs has the same list. */}}
{{- define "quorate.injection.exemptNamespaces" -}}
{{ list "kube-system" .Release.Namespace | uniq | toJson }}
{{- end }}

{{/* Selects the pods whose annotations decide. No selector can match an annotation. */}}
{{- define "quorate.injection.unlabelled" -}}
namespaceSelector:
  matchExpressions: [{key: kubernetes.io/metadata.name, operator: NotIn, values: {{ include "quorate.injection.exemptNamespaces" . }}}]
objectSelector:
  matchExpressions: [{key: quorate.io/inject, operator: DoesNotExist}]
{{- end }}

{{- define "quorate.injection.isAnnotated" -}}
['quorate.io/config', 'quorate.io/api'].exists(name, object.metadata.?annotations[?name].hasValue())
{{- end }}

{{/* The only match condition on the content of a pod without the label. It is evaluated for nearly every
     pod of the cluster, and an error would reject that pod, so it looks for the annotation first.
     A sidecar that was written by hand may have any name. In Rust: libs/injection/src/wish.rs. */}}
{{- define "quorate.injection.asksByAnnotation" -}}
- name: asks-for-a-sidecar
  expression: >-
    {{ include "quorate.injection.isAnnotated" . }} &&
    ![object.spec.?initContainers.orValue([]), object.spec.?containers.orValue([])].exists(containers,
    size(containers) <= 1000 && containers.exists(container, container.?name.orValue('') == 'quorate-sidecar'
    || container.?image.orValue('').matches('(^|/)quorate-sidecar([:@][^/]*)?$')))
{{- end }}

{{- define "quorate.injection.binding" -}}
policyName: {{ include "quorate.fullname" . }}-injection
paramRef:
  name: {{ include "quorate.injection.parametersName" . }}
  namespace: {{ .Release.Namespace }}
  parameterNotFoundAction: Deny
{{- include "quorate.injection.served" . }}
{{- end }}

{{- define "quorate.injection.served" -}}
{{- with .Values.operator.namespaces }}
matchResources:
  namespaceSelector:
    matchExpressions:
    - {key: kubernetes.io/metadata.name, operator: In, values: {{ toJson . }}}
{{- end }}
{{- end }}
