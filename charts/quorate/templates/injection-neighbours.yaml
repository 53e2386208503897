{{- if eq (include "quorate.injection.mode" .) "policy" }}
{{- $name := printf "%s-injection-neighbours" (include "quorate.fullname" .) }}
{{- $own := "['quorate-install', 'quorate-check', 'quorate-sidecar']" }}
{{- $proxies := "['istio-proxy', 'linkerd-proxy']" }}
{{- $redirects := "['istio-init', 'linkerd-init']" }}
{{- $vault := "['vault-agent-init', 'vault-agent']" }}
# Fits the added containers among those of other injectors. In Rust, with the reasons:
# libs/injection/src/neighbours.rs.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: {{ $name }}
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  failurePolicy: Ignore
  # A policy runs again only if it has matched the first time, when the pod may lack the label.
  reinvocationPolicy: IfNeeded
  matchConstraints:
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE]}
  matchConditions:
  - name: is-annotated
    expression: {{ include "quorate.injection.isAnnotated" . | quote }}
  variables:
  {{- include "quorate.injection.limits" "object" | nindent 2 }}
  - name: inits
    expression: variables.podSpec.?initContainers.orValue([])
  - name: names
    expression: variables.inits.map(container, string(container.name))
  # The indexes of the first added container, and of the last.
  - name: first
    expression: variables.names.transformList(index, name, name in {{ $own }}, index)[0]
  - name: sidecar
    expression: variables.names.indexOf('quorate-sidecar')
  - name: applies
    expression: >-
      object.metadata.?labels[?'quorate.io/inject'].orValue('') == 'true' && variables.excess == '' && variables.sidecar >= 0
      && variables.names.all(index, name, index < variables.first || index > variables.sidecar || name in {{ $own }})
  - name: ownVolumes
    expression: >-
      ['quorate', 'quorate-check'] + variables.inits[variables.sidecar].?volumeMounts.orValue([])
      .filter(mount, mount.mountPath.startsWith('/.quorate/volumes')).map(mount, string(mount.name))
  - name: emptyDirs
    expression: >-
      variables.podVolumes.filter(volume, has(volume.emptyDir) && !(volume.name in variables.ownVolumes)).map(volume, string(volume.name))
  # The mounts of empty directories in the container that the companion imitates: volume, mount path,
  # and place in the pod.
  - name: shared
    expression: >-
      ([]
      {{- range $list := list "initContainers" "containers" }}
      + variables.podSpec.?{{ $list }}.orValue([]).transformList(index, container,
      container.name == variables.podAnnotations[?'quorate.io/check-container'].orValue(''),
      container.?volumeMounts.orValue([]).transformList(place, mount,
      mount.name in variables.emptyDirs && !mount.mountPath.startsWith('/var/run/secrets/kubernetes.io/serviceaccount'),
      [string(mount.name), string(mount.mountPath), '/spec/{{ $list }}/' + string(index) + '/volumeMounts/' + string(place)]))
      {{- end }}
      + [[]])[0]
  - name: checked
    expression: "'quorate.io/check-command' in variables.podAnnotations ? variables.shared.map(mount, string(mount[0])) : []"
  # The containers of other injectors, which have got the files unasked if those ran first.
  - name: known
    expression: >-
      [variables.podAnnotations[?'quorate.io/containers'].orValue('').split(',').map(name, name.trim())].map(selected,
      ({{ $proxies }} + {{ $redirects }} + {{ $vault }} + ['istio-validation', 'linkerd-network-validator']).filter(name, !(name in selected)))[0]
  # For each init container: whether it uses the files, and the volumes that it writes for the check.
  - name: usesFiles
    expression: >-
      variables.inits.map(container, (container.?volumeMounts.orValue([]).map(mount, string(mount.name))
      + container.?env.orValue([]).map(variable, string(variable.?valueFrom.?fileKeyRef.?volumeName.orValue(''))))
      .exists(name, name in variables.ownVolumes && (name != 'quorate' || !(container.name in variables.known)
      || container.name in {{ $vault }} && 'vault.hashicorp.com/agent-copy-volume-mounts' in variables.podAnnotations)))
  - name: provided
    expression: >-
      variables.inits.map(container, size(variables.checked) == 0 ? [] : container.?volumeMounts.orValue([])
      .filter(mount, !mount.?readOnly.orValue(false) && mount.name in variables.checked).map(mount, string(mount.name)))
  - name: cutsOff
    expression: "{{ $proxies }}.exists(name, name in variables.names) ? [] : {{ $redirects }}"
  - name: barrier
    expression: >-
      (variables.names.transformList(index, name, index > variables.sidecar && (variables.usesFiles[index] || name in variables.cutsOff), index)
      + [size(variables.names)])[0]
  # The index that the sidecar gets.
  - name: place
    expression: >-
      variables.names.transformList(index, name, index == variables.sidecar || index > variables.sidecar && index < variables.barrier
      && (name in {{ $proxies }} || size(variables.provided[index]) > 0), index).max()
  - name: companion
    expression: variables.names.indexOf('quorate-check')
  - name: companionMounts
    expression: "variables.companion < 0 ? [] : variables.inits[variables.companion].?volumeMounts.orValue([])"
  - name: companionPaths
    expression: variables.companionMounts.map(mount, string(mount.mountPath))
  - name: readOnly
    expression: variables.companionMounts.filter(mount, mount.?readOnly.orValue(false)).map(mount, string(mount.name))
  - name: skipsFirstCheck
    expression: >-
      variables.names.exists(index, name, index >= variables.barrier && (name in variables.known ? size(variables.provided[index]) > 0 :
      !variables.usesFiles[index] && variables.provided[index].exists(volume, !(volume in variables.readOnly))))
      && !variables.inits[variables.sidecar].?env.orValue([]).exists(variable, variable.name == 'QUORATE_SKIP_FIRST_CHECK')
  - name: tokens
    expression: variables.podVolumes.filter(volume, volume.name.startsWith('kube-api-access-')).map(volume, string(volume.name))
  mutations:
  - patchType: JSONPatch
    jsonPatch:
      expression: >-
        !variables.applies ? [] : []
        {{- range $list := list "initContainers" "containers" }}
        {{- $path := printf "'/spec/%s/' + string(index)" $list }}
        {{- $isEarlier := ternary "index <= variables.place" "false" (eq $list "initContainers") }}
        {{- $hasGuard := "container.?volumeMounts.orValue([]).exists(mount, mount.?subPathExpr.orValue('') == '$(QUORATE_STARTED)')" }}
        + variables.podSpec.?{{ $list }}.orValue([]).transformList(index, container, container.name in {{ $vault }} && size(variables.tokens) > 0,
        container.?volumeMounts.orValue([]).transformList(place, mount, mount.name == 'quorate-no-token',
        JSONPatch{op: 'replace', path: {{ $path }} + '/volumeMounts/' + string(place) + '/name', value: variables.tokens[0]})).flatten()

        + variables.podSpec.?{{ $list }}.orValue([]).transformList(index, container,
        {{ $isEarlier }} && container.name in variables.known && (index > variables.sidecar || {{ $hasGuard }}),
        container.?volumeMounts.orValue([]).transformList(place, mount, mount.name == 'quorate',
        JSONPatch{op: 'remove', path: {{ $path }} + '/volumeMounts/' + string(place)}).reverse()
        + container.?env.orValue([]).transformList(place, variable, variable.name == 'QUORATE_STARTED',
        JSONPatch{op: 'remove', path: {{ $path }} + '/env/' + string(place)}).reverse()).flatten()

        + variables.podSpec.?{{ $list }}.orValue([]).transformList(index, container, !({{ $isEarlier }}) && {{ $hasGuard }}
        && !container.?env.orValue([]).exists(variable, variable.name == 'QUORATE_STARTED'),
        (has(container.env) ? [] : [JSONPatch{op: 'add', path: {{ $path }} + '/env', value: []}])
        + [JSONPatch{op: 'add', path: {{ $path }} + '/env/-', value: Object.spec.{{ $list }}.env{name: 'QUORATE_STARTED',
        valueFrom: Object.spec.{{ $list }}.env.valueFrom{
        fileKeyRef: Object.spec.{{ $list }}.env.valueFrom.fileKeyRef{volumeName: 'quorate', path: '.started', key: 'QUORATE_STARTED'}}}}]).flatten()
        {{- end }}

        + variables.shared.filter(mount, variables.companion >= 0 && ![mount[1], mount[1] + '/',
        mount[1].endsWith('/') ? mount[1].substring(0, size(mount[1]) - 1) : mount[1]].exists(path, path in variables.companionPaths))
        .map(mount, JSONPatch{op: 'copy', from: mount[2], path: '/spec/initContainers/' + string(variables.companion) + '/volumeMounts/-'})

        + (!variables.skipsFirstCheck ? [] : [JSONPatch{op: 'add', path: '/spec/initContainers/' + string(variables.sidecar) + '/env/-',
        value: Object.spec.initContainers.env{name: 'QUORATE_SKIP_FIRST_CHECK', value: 'true'}}])

        + (variables.place > variables.sidecar ?
        variables.names.transformList(index, _, index >= variables.first && index <= variables.sidecar, JSONPatch{op: 'move',
        from: '/spec/initContainers/' + string(variables.first), path: '/spec/initContainers/' + string(variables.place)}) :
        variables.first > 0 && variables.names[variables.first - 1] in variables.cutsOff ? [JSONPatch{op: 'move',
        from: '/spec/initContainers/' + string(variables.first - 1), path: '/spec/initContainers/' + string(variables.sidecar)}] : [])
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}
  {{- include "quorate.injection.served" . | indent 2 }}
{{- end }}
