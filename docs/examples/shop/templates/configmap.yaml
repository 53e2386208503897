apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
data:
  page: |
    {{ .Values.page }}
  shop.conf: |
    workers {{ .Values.workers }}
