{{- /* Fails with a remedy. The API server would only report an unknown kind. */}}
{{- if and (eq .Values.injection.mode "policy") (not (include "quorate.injection.hasPolicies" .)) }}
{{- fail (printf "injection.mode=policy needs MutatingAdmissionPolicy v1, which this cluster (Kubernetes %s; without a cluster, set it by --kube-version) does not serve: set injection.mode=auto" .Capabilities.KubeVersion.Version) }}
{{- end }}
{{- if and (eq (toString .Values.injection.defaults.startup) "hook") (semverCompare "<1.35-0" .Capabilities.KubeVersion.Version) }}
{{- fail (printf "injection.defaults.startup=hook needs Kubernetes 1.35, and %s would reject every injected pod: set it to probe" .Capabilities.KubeVersion.Version) }}
{{- end }}
{{- if eq (toString .Values.enabled) "false" }}
{{- fail "enabled=false has no effect here: add `condition: quorate.enabled` to the dependency in the parent's Chart.yaml" }}
{{- end }}
