{{/* Operating system, user and group. In Rust: libs/injection/src/platform.rs. */}}
{{- define "quorate.injection.platform" -}}
- name: isWindows
  expression: >-
    object.spec.?os.?name.orValue('') == 'windows'
    || 'node.kubernetes.io/windows-build' in object.spec.?nodeSelector.orValue({})
    || ['kubernetes.io/os', 'beta.kubernetes.io/os'].exists(label, object.spec.?nodeSelector[?label].orValue('') == 'windows'
    || variables.podTerms.size() > 0 && variables.podTerms.all(term, term.?matchExpressions.orValue([])
    .exists(rule, rule.key == label
    && (rule.operator == 'In' && rule.values == ['windows'] || rule.operator == 'NotIn' && 'linux' in rule.values))))
- name: platformProblems
  expression: >-
    ([['user', 'UID'], ['group', 'GID']].filter(id, variables.settings[id[0]] != ''
    && (!variables.settings[id[0]].matches('^[1-9][0-9]{0,9}$') || int(variables.settings[id[0]]) > 2147483647))
    .map(id, 'quorate.io/' + id[0] + ' must be a ' + id[1] + ' other than 0, or empty to leave it to the platform')
    + [
    !variables.isInjected && variables.settings['user'] == '' && object.spec.?securityContext.?runAsUser.orValue(1) == 0 ?
    'quorate.io/user must be a UID in a pod with runAsUser 0: the sidecar does not run as root' : '',

    !(variables.settings['group-as'] in ['fsGroup', 'supplementalGroups']) ?
    'quorate.io/group-as must be fsGroup or supplementalGroups' : '',

    !(variables.settings['startup'] in ['probe', 'hook']) ? 'quorate.io/startup must be probe or hook' : '',

    variables.isWindows ? 'pods on Windows are not supported: set the label quorate.io/inject to false, and mount the published Secret'
    + ' CONFIG.quorate as a volume' : ''
    ]).filter(problem, problem != '')
{{- end }}
