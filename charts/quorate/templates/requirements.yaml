{{- /* Fails with a remedy. The API server would only report an unknown kind. */}}
{{- if and (eq .Values.injection.mode "policy") (not (include "quorate.injection.hasPolicies" .)) }}
{{- fail (printf "injection.mode=policy needs MutatingAdmissionPolicy v1, which this cluster (Kubernetes %s; without a cluster, set it by --kube-version) does not serve: set injection.mode=auto" .Capabilities.KubeVersion.Version) }}
{{- end }}
