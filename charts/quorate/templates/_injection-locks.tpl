{{/* Containers whose command runs under a lock. In Rust: libs/injection/src/locks.rs. */}}
{{- define "quorate.injection.locks" -}}
- name: lockProblems
  expression: >-
    variables.locked.map(name, ['quorate.io/lock.' + name + ' ',
    variables.annotations['lock.' + name] == '' ? 'must be the name of a lock' :
    !('api' in variables.annotations) ? 'needs quorate.io/api, such as unix' :
    name in variables.earlier || !variables.readers.exists(container, container.name == name && container.?command.orValue([]).size() > 0) ?
    'must end with the name of a container that has a command, starts after the sidecar, and is not left out of quorate.io/containers' :
    variables.hasCompanionNames != variables.isInjected ?
    'needs a pod without a sidecar, and without the names quorate-check and quorate-install' : ''])
    .filter(problem, problem[1] != '').map(problem, problem.join(''))
{{- end }}

{{/* Changes the containers of this list, which have their other mounts already. */}}
{{- define "quorate.injection.lockPatch" -}}
object.spec.?{{ . }}.orValue([]).transformList(index, container, container.name in variables.locked,
['/.quorate/bin/quorate-sidecar', 'lock', '--api=' + variables.apiAddress, '--container=' + string(container.name),
'--name=' + variables.annotations['lock.' + string(container.name)].replace('$', '$$'), '--']
.transformList(place, word, JSONPatch{op: 'add', path: '/spec/{{ . }}/' + string(index) + '/command/' + string(place), value: word})
+ [JSONPatch{op: 'add', path: '/spec/{{ . }}/' + string(index) + '/volumeMounts/0', value:
Object.spec.{{ . }}.volumeMounts{name: 'quorate-check', subPath: 'bin', mountPath: '/.quorate/bin', readOnly: true}}]).flatten()
{{- end }}
