{{- if .Values.flowSchema.enabled }}
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: {{ include "quorate.operator" . }}
  {{- include "quorate.annotations" (list .) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
    app.kubernetes.io/component: operator
spec:
  priorityLevelConfiguration: {name: {{ .Values.flowSchema.priorityLevel | quote }}}
  # Before the schema `service-accounts`, which has 9000.
  matchingPrecedence: 1000
  # A busy tenant does not fill the queues of the others.
  distinguisherMethod: {type: ByNamespace}
  rules:
    - subjects:
        - kind: ServiceAccount
          serviceAccount:
            name: {{ include "quorate.serviceAccount" . }}
            namespace: {{ .Release.Namespace }}
      resourceRules:
        - {verbs: ["*"], apiGroups: ["*"], resources: ["*"], namespaces: ["*"], clusterScope: true}
{{- end }}
