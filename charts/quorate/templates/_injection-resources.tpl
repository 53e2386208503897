{{/* CPU and memory of the added containers. In Rust, with the reasons: injection/src/resources.rs. */}}
{{- define "quorate.injection.resourceVariables" -}}
# The resources that the pod has as a whole.
- name: shared
  expression: >-
    ['cpu', 'memory'].filter(name, object.spec.?resources.?requests[?name].hasValue() || object.spec.?resources.?limits[?name].hasValue())
- name: isGuaranteed
  expression: >-
    (variables.initContainers + object.spec.containers).all(container, ['cpu', 'memory'].all(name,
    container.?resources.?limits[?name].hasValue() && [quantity(string(container.resources.limits[name]))].all(limit,
    limit.isGreaterThan(quantity('0'))
    && limit.compareTo(quantity(string(container.resources.?requests[?name].orValue(container.resources.limits[name])))) == 0)))
# An empty amount is left out.
- name: limits
  expression: >-
    ['cpu', 'memory'].transformMapEntry(_, name, {name: string(variables.annotations[?(name + '-limit')].orValue(
    name in variables.shared ? '' :
    name == 'cpu' && variables.settings['cpu-limit'] == '' && !('cpu-request' in variables.annotations) && variables.isGuaranteed ? '100m' :
    variables.settings[name + '-limit']))})
- name: requests
  expression: >-
    ['cpu', 'memory'].transformMapEntry(_, name, {name: string(variables.annotations[?(name + '-request')].orValue(
    name in variables.shared ? (variables.limits[name] == '' ? '' : '0') :
    variables.limits[name] != '' && variables.isGuaranteed ? variables.limits[name] : variables.settings[name + '-request']))})
# The memory of the companion and its installer. An installer alone has the sidecar's.
- name: companionLimit
  expression: >-
    !variables.hasCompanion ? variables.limits['memory'] :
    'memory' in variables.shared ? variables.annotations[?'check-memory'].orValue('') : variables.companionMemory
- name: companionRequest
  expression: >-
    !variables.hasCompanion ? variables.requests['memory'] :
    'memory' in variables.shared ? (variables.companionLimit == '' ? '' : '0') :
    variables.limits['memory'] != '' && variables.limits['memory'] == variables.requests['memory'] ? variables.companionLimit : '16Mi'
- name: impliedLimits
  expression: >-
    variables.shared.filter(name, !object.spec.resources.?limits[?name].hasValue() && variables.limits[name] == '' && variables.isGuaranteed)
{{- end }}

{{/* The sidecar's CPU, with this request and this limit of memory. */}}
{{- define "quorate.injection.resources" -}}
Object.spec.initContainers.resources{
requests: {'cpu': string(variables.requests['cpu']), 'memory': string({{ first . }})}.transformMap(_, amount, amount != '', amount),
limits: {'cpu': string(variables.limits['cpu']), 'memory': string({{ last . }})}.transformMap(_, amount, amount != '', amount)}
{{- end }}

{{- define "quorate.injection.resourcePatch" -}}
(variables.impliedLimits.size() == 0 || has(object.spec.resources.limits) ? [] : [JSONPatch{op: 'add', path: '/spec/resources/limits', value: {}}])
+ variables.impliedLimits.map(name, JSONPatch{op: 'copy', from: '/spec/resources/requests/' + name, path: '/spec/resources/limits/' + name})
{{- end }}
