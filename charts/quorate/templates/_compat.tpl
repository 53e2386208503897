{{/* The deprecated names of values. `default` is the default of the successor, unless that is empty:
     a template cannot otherwise tell whether somebody has set it. */}}
{{- define "quorate.compat.aliases" -}}
image.pullSecrets: {to: imagePullSecrets}
injection.defaults.cpu-limit: {to: sidecar.resources.limits.cpu}
injection.defaults.cpu-request: {to: sidecar.resources.requests.cpu, default: 5m}
injection.defaults.memory-limit: {to: sidecar.resources.limits.memory, default: 64Mi}
injection.defaults.memory-request: {to: sidecar.resources.requests.memory, default: 16Mi}
injection.defaults.volume-size: {to: injection.defaults.volumeSize, default: 32Mi}
injection.enabled: {to: injection.mode, default: auto, values: {"true": auto, "false": none}}
metrics.prometheusRule.propagationSeconds: {to: metrics.prometheusRule.propagationAbove, default: 1s, format: "%vs"}
nudge.enabled: {to: volumeRefresh.enabled}
operator.affinity: {to: affinity}
operator.authorities.configMap: {to: operator.trustedCA.configMap}
operator.authorities.key: {to: operator.trustedCA.key, default: ca.crt}
operator.image.digest: {to: image.digest}
operator.image.repository:
  to: image.repository
  default: quorate/quorate-operator
  format: "{{ if not .Values.image.registry }}quorate/{{ end }}%v"
operator.image.tag: {to: image.tag}
operator.leaderElection.leaseSeconds: {to: operator.leaderElection.leaseDuration, default: 15s, format: "%vs"}
operator.nodeSelector: {to: nodeSelector, default: {kubernetes.io/os: linux}}
operator.podAnnotations: {to: podAnnotations}
operator.podDisruptionBudget.enabled: {to: podDisruptionBudget.enabled, default: true}
operator.podDisruptionBudget.maxUnavailable: {to: podDisruptionBudget.maxUnavailable, default: 1}
operator.podLabels: {to: podLabels}
operator.priorityClassName: {to: priorityClassName}
operator.replicas: {to: replicaCount, default: 2}
operator.resources.limits: {to: resources.limits, default: {memory: 512Mi}}
operator.resources.requests: {to: resources.requests, default: {cpu: 50m, memory: 64Mi}}
operator.tolerations: {to: tolerations}
operator.topologySpreadConstraints:
  to: topologySpreadConstraints
  default: [{maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway}]
policies.nudge.enabled: {to: policies.volumeRefresh.enabled, default: true}
{{- end }}

{{/* The CEL for an annotation of a pod without its prefix, from `name` and `text`. Beside its
     successor, a deprecated one stays, and is rejected.
     libs/injection/src/compat.rs does the same. */}}
{{- define "quorate.compat.annotation" -}}
name == 'quorate.io/hook-seconds' && !('quorate.io/hook-timeout' in object.metadata.annotations) ? {'hook-timeout': string(text) + 's'} : {name.substring(11): string(text)}
{{- end }}

{{/* Copies deprecated values to their successors, and lists them in .Values.deprecated. */}}
{{- define "quorate.compat" -}}
{{- $used := dict }}
{{- range $name, $alias := include "quorate.compat.aliases" . | fromYaml }}
  {{- $from := $.Values }}
  {{- range splitList "." $name | initial }}{{ $from = get $from . | default dict }}{{ end }}
  {{- $value := index $from (splitList "." $name | last) }}
  {{- if not (kindIs "invalid" $value) }}
    {{- with $alias.format }}{{ $value = printf . $value }}{{ end }}
    {{- with $alias.values }}{{ $value = get . (toString $value) }}{{ end }}
    {{- if kindIs "map" $value }}{{ $value = mergeOverwrite (dict) ($alias.default | default dict) $value }}{{ end }}
    {{- $to := $.Values }}
    {{- range splitList "." $alias.to | initial }}{{ $to = get (set $to . (get $to . | default dict)) . }}{{ end }}
    {{- $key := splitList "." $alias.to | last }}
    {{- $current := index $to $key }}
    {{- if and (or $current $alias.default) (not (has (toJson $current) (list (toJson $alias.default) (toJson $value)))) }}
      {{- fail (printf "the deprecated value %s contradicts its successor %s: set only %s" $name $alias.to $alias.to) }}
    {{- end }}
    {{- /* An empty amount means none. */}}
    {{- $_ := set $to $key $value }}
    {{- if and (hasPrefix "sidecar.resources." $alias.to) (not $value) }}{{ $_ = unset $to $key }}{{ end }}
    {{- $_ = set $used $name $alias.to }}
  {{- end }}
{{- end }}
{{- /* Beside deprecated names, image.registry was meant for the sidecar too. */}}
{{- if and $used (not .Values.global.imageRegistry) .Values.image.registry (not .Values.sidecar.image.registry) }}
  {{- fail "image.registry applies only to the operator's image: set sidecar.image.registry too, and check both repositories (docs/guides/upgrade.md)" }}
{{- end }}
{{- $_ := set .Values "deprecated" $used }}
{{- end }}
