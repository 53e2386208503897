{{/* An API server needs quadratic time for a long loop, and a mutation sees a pod before anything
     has validated it. So no policy loops over a pod before `excess` has said that it is small. This
     is CEL of Kubernetes 1.31, and the argument is the pod or its template. */}}
{{- define "quorate.injection.limits" -}}
- name: podAnnotations
  expression: dyn({{ . }}).?metadata.?annotations.orValue({})
- name: podSpec
  expression: dyn({{ . }}.spec)
- name: podContainers
  expression: variables.podSpec.?initContainers.orValue([]) + variables.podSpec.?containers.orValue([])
- name: podVolumes
  expression: variables.podSpec.?volumes.orValue([])
- name: podTerms
  expression: variables.podSpec.?affinity.?nodeAffinity.?requiredDuringSchedulingIgnoredDuringExecution.?nodeSelectorTerms.orValue([])
- name: ownKeys
  expression: variables.podAnnotations.filter(key, key.startsWith('quorate.io/'))
- name: ownText
  expression: variables.ownKeys.map(key, string(key) + string(variables.podAnnotations[key])).join('')
- name: lengths
  expression: >-
    variables.podContainers.map(container, size(container.?env.orValue([])))
    + variables.podContainers.map(container, size(container.?volumeMounts.orValue([])))
    + variables.podVolumes.map(volume, size(volume.?configMap.?items.orValue([])) + size(volume.?secret.?items.orValue([]))
    + size(volume.?projected.?sources.orValue([])))
    + variables.podTerms.map(term, size(term.?matchExpressions.orValue([])))
    + [size(variables.podSpec.?securityContext.?supplementalGroups.orValue([]))]
# The limit that the pod exceeds, or nothing.
- name: excess
  expression: >-
    size(variables.podAnnotations) > 1000 ? '1000 annotations' :
    size(variables.ownKeys) > 100 ? '100 annotations of Quorate' :
    size(variables.ownText) > 16384 ? '16 KiB in annotations of Quorate' :
    size(variables.ownText.findAll('[,\\n]')) > 256 ? '256 commas and line breaks in annotations of Quorate' :
    size(variables.podContainers) > 100 ? '100 containers' :
    size(variables.podVolumes) > 1000 || size(variables.podTerms) > 1000 || variables.lengths.max() > 1000 ? '1000 entries in a list' :
    variables.lengths.sum() > 10000 ? '10000 mounts, variables and items' : ''
{{- end }}

{{/* Whether a pod has its sidecar. */}}
{{- define "quorate.injection.hasSidecar" -}}
(size(object.spec.?initContainers.orValue([])) <= 1000 && object.spec.?initContainers.orValue([]).exists(container, container.name == 'quorate-sidecar'))
{{- end }}
