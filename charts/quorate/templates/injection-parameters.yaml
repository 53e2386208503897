{{- if ne .Values.injection.mode "none" }}
# The defaults of injected sidecars, and the values that pods cannot override.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "quorate.injection.parametersName" . }}
  namespace: {{ .Release.Namespace }}
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
    app.kubernetes.io/component: injection
immutable: true
data:
  {{- include "quorate.injection.parameters" . | nindent 2 }}
{{- end }}
