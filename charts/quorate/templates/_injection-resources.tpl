{{/* CPU and memory of the added containers. In Rust, with the reasons:
     libs/injection/src/resources.rs. */}}

{{/* Whether a Guaranteed pod keeps its class. This is CEL of Kubernetes 1.31, and follows
     quorate.injection.limits and the variable `settings`. */}}
{{- define "quorate.injection.class" -}}
# The resources that the pod has as a whole.
- name: shared
  expression: >-
    ['cpu', 'memory'].filter(name, variables.podSpec.?resources.?requests[?name].hasValue() || variables.podSpec.?resources.?limits[?name].hasValue())
- name: isGuaranteed
  expression: >-
    variables.podContainers.all(container, container.name in ['quorate-sidecar', 'quorate-check', 'quorate-install'] || ['cpu', 'memory'].all(name,
    container.?resources.?limits[?name].hasValue() && [quantity(string(container.resources.limits[name]))].all(limit,
    limit.isGreaterThan(quantity('0'))
    && limit.compareTo(quantity(string(container.resources.?requests[?name].orValue(container.resources.limits[name])))) == 0)))
- name: running
  expression: >-
    variables.podSpec.containers + variables.podSpec.?initContainers.orValue([]).filter(container,
    container.?restartPolicy.orValue('') == 'Always' && !(container.name in ['quorate-sidecar', 'quorate-check']))
- name: classCpu
  expression: "variables.settings['cpu-limit'] == '' ? '100m' : string(variables.settings['cpu-limit'])"
# The limits of the sidecar and of any companion, if the class is kept.
- name: classLimits
  expression: >-
    {'cpu': [string(variables.classCpu)] + (!('quorate.io/check-container' in variables.podAnnotations) ? [] :
    [variables.podAnnotations[?'quorate.io/check-cpu-limit'].orValue('') == '' ? string(variables.classCpu) :
    string(variables.podAnnotations['quorate.io/check-cpu-limit'])]),
    'memory': [variables.settings['memory-limit'] == '' ? '0' : string(variables.settings['memory-limit'])]
    + (!('quorate.io/check-container' in variables.podAnnotations) ? [] :
    [string(variables.podAnnotations[?'quorate.io/check-memory'].orValue('256Mi'))])}
- name: keepsClass
  expression: >-
    variables.isGuaranteed && (variables.settings['cpu-limit'] != '' && variables.settings['cpu-limit'] == variables.settings['cpu-request']
    || ['cpu', 'memory'].all(name, name in variables.shared
    || variables.classLimits[name].map(amount, quantity(amount).asApproximateFloat()).sum()
    <= 0.100001 * variables.running.map(container, quantity(string(container.resources.limits[name])).asApproximateFloat()).sum()))
{{- end }}

{{- define "quorate.injection.resourceVariables" -}}
{{ include "quorate.injection.class" . }}
# An empty amount is left out.
- name: limits
  expression: >-
    ['cpu', 'memory'].transformMapEntry(_, name, {name: string(variables.annotations[?(name + '-limit')].orValue(
    name in variables.shared ? '' :
    name == 'cpu' && !('cpu-request' in variables.annotations) && variables.keepsClass ? variables.classCpu :
    variables.settings[name + '-limit']))})
- name: requests
  expression: >-
    ['cpu', 'memory'].transformMapEntry(_, name, {name: string(variables.annotations[?(name + '-request')].orValue(
    name in variables.shared ? (variables.limits[name] == '' ? '' : '0') :
    variables.limits[name] != '' && variables.keepsClass ? variables.limits[name] : variables.settings[name + '-request']))})
# Those of the companion and its installer. An installer alone has the sidecar's.
- name: companionLimits
  expression: >-
    !variables.hasCompanion ? dyn(variables.limits) : dyn({
    'cpu': string(variables.annotations[?'check-cpu-limit'].orValue(variables.limits['cpu'])),
    'memory': string('memory' in variables.shared ? variables.annotations[?'check-memory'].orValue('') : variables.companionMemory)})
- name: companionRequests
  expression: >-
    !variables.hasCompanion ? dyn(variables.requests) : dyn({
    'cpu': string(variables.annotations[?'check-cpu-request'].orValue(
    variables.requests['cpu'] != variables.limits['cpu'] || variables.companionLimits['cpu'] == '' ? variables.requests['cpu'] :
    variables.limits['cpu'] == '' && 'cpu' in variables.shared ? '0' : variables.companionLimits['cpu'])),
    'memory': string(variables.annotations[?'check-memory-request'].orValue(
    'memory' in variables.shared ? (variables.companionLimits['memory'] == '' ? '' : '0') :
    variables.requests['memory'] == '' ? '16Mi' :
    variables.requests['memory'] == variables.limits['memory']
    || quantity(variables.requests['memory']).isGreaterThan(quantity(variables.companionMemory)) ? variables.companionMemory :
    variables.requests['memory']))})
- name: impliedLimits
  expression: >-
    variables.shared.filter(name, !object.spec.resources.?limits[?name].hasValue() && variables.limits[name] == '' && variables.isGuaranteed)
{{- end }}

{{/* The resources of a container, from the variables with its requests and its limits. */}}
{{- define "quorate.injection.resources" -}}
Object.spec.initContainers.resources{
requests: {'cpu': string({{ first . }}['cpu']), 'memory': string({{ first . }}['memory'])}.transformMap(_, amount, amount != '', amount),
limits: {'cpu': string({{ last . }}['cpu']), 'memory': string({{ last . }}['memory'])}.transformMap(_, amount, amount != '', amount)}
{{- end }}

{{- define "quorate.injection.resourcePatch" -}}
(variables.impliedLimits.size() == 0 || has(object.spec.resources.limits) ? [] : [JSONPatch{op: 'add', path: '/spec/resources/limits', value: {}}])
+ variables.impliedLimits.map(name, JSONPatch{op: 'copy', from: '/spec/resources/requests/' + name, path: '/spec/resources/limits/' + name})
{{- end }}
