apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
data:
  app.yaml: {{ .Values.config | quote }}
{{- if not .Values.plain }}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata:
  name: {{ .Release.Name }}
spec:
  filesFrom:
  - configMapRef: {name: {{ .Release.Name }}}
  access:
    serviceAccounts: [{{ .Release.Name }}]
  rollout:
    stepBakeTime: {{ .Values.stepBakeTime }}
  # Flux and Argo CD skip an unchanged object, and would read the verdict of the change before.
  headTemplate:
    metadata:
      annotations:
        checksum: {{ .Values.config | sha256sum | quote }}
{{- end }}
