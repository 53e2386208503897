# For metrics only.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "quorate.operator" . }}
  namespace: {{ .Release.Namespace }}
  {{- /* The next upgrade reads this: _protection.tpl and _withdrawal.tpl. */}}
  {{- $state := ternary "enabled" .Values.protection.withdrawalJob .Values.protection.enabled }}
  {{- include "quorate.annotations" (list . (ternary (dict) (dict "chart.quorate.io/protection" $state) (empty $state))) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
    app.kubernetes.io/component: operator
spec:
  # The metrics of an operator that is not ready are needed too.
  publishNotReadyAddresses: true
  selector:
    {{- include "quorate.operatorSelector" . | nindent 4 }}
    # Some clusters reject two Services with one selector, and the webhook has a Service too.
    quorate.io/metrics: "true"
  ports:
  - {name: metrics, port: 8080, targetPort: metrics}
