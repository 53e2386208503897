{{/* Pre-publish checks and reload hooks. In Rust: libs/injection/src/hooks.rs. */}}
{{- define "quorate.injection.hooks" -}}
{{- $thisPod := `(localhost|127[.][0-9.]+|\\[::1\\])(:|/|$)` -}}
# The hooks of each annotation: patterns and action. Each line is a reload hook.
- name: hooks
  expression: >-
    ['check-http', 'check-exec', 'notify-http', 'notify-signal', 'notify-exec', 'check-command', 'notify-command', 'gate-command']
    .transformMapEntry(_, name, {name:
    !(name in variables.annotations) ? [] : name in ['check-http', 'check-exec'] ? [['*', variables.annotations[name]]] :
    variables.annotations[name].trim().split('\n').transformList(index, line, index == 0 || line.trim() != '', line.trim())
    .map(line, !line.startsWith('/') && name.startsWith('notify') && line.contains(' -> ') ? line.split(' -> ', 2).map(part, part.trim()) : ['*', line])})
- name: toolsVolumes
  expression: variables.volumes.filter(volume, volume.name == variables.annotations[?'tools-volume'].orValue(''))
- name: hookProblems
  expression: >-
    (['check', 'notify'].map(kind,
    variables.hooks[kind + '-http'].exists(hook, hook[1].matches('^https?://[^/]*@')) ?
    'quorate.io/' + kind + '-http must not contain credentials: put username and password into a Secret, and name its volume in'
    + ' quorate.io/' + kind + '-credentials' :
    !variables.hooks[kind + '-http'].all(hook, hook[1].matches('^https?://[A-Za-z0-9.:_\\[\\]-]+(/[A-Za-z0-9._~:/?&=%+,;@!*-]*)?$')) ?
    'quorate.io/' + kind + '-http must be an address such as http://host:8080/path' :
    !(kind + '-credentials' in variables.annotations) ?
    (variables.hooks[kind + '-http'].exists(hook, hook[1].startsWith('https:') && !hook[1].matches('^https?://{{ $thisPod }}')) ?
    'quorate.io/' + kind + '-http calls another host by https: name a volume with its ca.crt in quorate.io/' + kind + '-credentials' : '') :
    !(kind + '-http' in variables.annotations) ? 'quorate.io/' + kind + '-credentials needs quorate.io/' + kind + '-http' :
    !variables.volumes.exists(volume, volume.name == variables.annotations[kind + '-credentials']) ?
    'quorate.io/' + kind + '-credentials names no volume of the pod' :
    variables.hooks[kind + '-http'].exists(hook, hook[1].startsWith('http:') && !hook[1].matches('^https?://{{ $thisPod }}')) ?
    'quorate.io/' + kind + '-http would send credentials to another host unencrypted: use https' : '')

    + variables.execHooks.filter(name, !variables.hooks[name].all(hook, hook[1].matches('^/tools/[!-~]+( +[!-~]+)*$')))
    .map(name, 'quorate.io/' + name + ' must be a program below /tools, where quorate.io/tools-volume is mounted,'
    + ' and its arguments')

    + ['notify-http', 'notify-signal', 'notify-exec', 'notify-command'].filter(name, !variables.hooks[name].all(hook,
    hook[0].split(',').map(pattern, pattern.trim()).all(pattern, pattern.matches('^[^/]+(/[^/ ?\\[{]+)*$')
    && pattern.split('/')[0] in variables.configs + ['*', '**'])))
    .map(name, 'quorate.io/' + name + ' must have configs of quorate.io/config or their files before ->, such as db, web/*.conf')

    +
    {{- include "quorate.injection.table.malformed" . | nindent 4 }}

    + [
    variables.annotations[?'check-http'].orValue('').matches('^https?://{{ $thisPod }}')
    && !variables.peers.exists(container, container.name in variables.earlier) ?
    'quorate.io/check-http calls this pod itself, whose containers start only after'
    + ' the first check: call another pod, or a native sidecar that starts earlier (quorate.io/order: last)' : '',

    !('notify-signal' in variables.annotations) ? '' :
    !variables.hooks['notify-signal'].all(hook, hook[1].matches('^(SIG)?(HUP|INT|QUIT|TERM|USR1|USR2|WINCH):[!-+.-~-]+$')) ?
    'quorate.io/notify-signal must be a signal and a program such as HUP:nginx, one on each line' :
    !object.spec.?shareProcessNamespace.orValue(false) ?
    'quorate.io/notify-signal needs shareProcessNamespace: true in the spec of the pod' :
    variables.hasCompanion ? '' : variables.settings['user'] == '0' ?
    'quorate.io/notify-signal reaches a program of root from its own image: name its container in quorate.io/check-container,'
    + ' and remove quorate.io/user' :
    variables.sidecarUser != '0' && !variables.users.exists(user, user[1] == variables.sidecarUser) ?
    'quorate.io/notify-signal reaches only processes of the same user, and no container has runAsUser '
    + variables.sidecarUser + ': give the UID of the program as quorate.io/user, and as runAsUser of its container' : '',

    'tools-volume' in variables.annotations ?
    (variables.toolsVolumes.size() == 0 ? 'quorate.io/tools-volume names no volume of the pod' :
    variables.isFirst && has(variables.toolsVolumes[0].emptyDir) ? 'quorate.io/tools-volume is an emptyDir, which is empty when the'
    + ' sidecar starts: fill it in an init container with quorate.io/order: last, or use an image volume' : '') :
    variables.execHooks.size() > 0 ? 'quorate.io/' + variables.execHooks[0] + ' needs quorate.io/tools-volume: the image of the'
    + ' sidecar has no programs, so name a volume of the pod with yours, such as an image volume' : ''
    ]).filter(problem, problem != '')
{{- end }}
