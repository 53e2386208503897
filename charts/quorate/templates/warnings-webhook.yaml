{{- $name := include "quorate.webhook" . }}
{{- if $name }}
{{- $pod := "dyn(object).?spec.?jobTemplate.?spec.?template.orValue(dyn(object).?spec.?template.orValue(dyn(object)))" }}
{{- $injects := ne .Values.injection.mode "none" }}
# Lets the operator tell whoever applies a workload what will not work as they expect. It can change
# nothing here, and no request depends on it. The operator writes the caBundles.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: {{ $name }}
  {{- include "quorate.annotations" (list . (dict "admissions.enforcer/disabled" "true")) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
webhooks:
- name: warnings.quorate.io
  admissionReviewVersions: [v1]
  sideEffects: None
  failurePolicy: Ignore
  timeoutSeconds: 2
  clientConfig:
    service: {namespace: {{ .Release.Namespace }}, name: {{ $name }}, port: {{ .Values.injection.webhook.port }}, path: /warn}
  rules:
  - {apiGroups: [apps], apiVersions: [v1], resources: [deployments, statefulsets, daemonsets, replicasets], operations: [CREATE, UPDATE], scope: Namespaced}
  - {apiGroups: [batch], apiVersions: [v1], resources: [jobs, cronjobs], operations: [CREATE, UPDATE], scope: Namespaced}
  - {apiGroups: [argoproj.io], apiVersions: ["*"], resources: [rollouts], operations: [CREATE, UPDATE], scope: Namespaced}
  - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE], scope: Namespaced}
  {{- if not .Values.operator.namespaces }}
  - {apiGroups: [""], apiVersions: [v1], resources: [namespaces], operations: [CREATE, UPDATE]}
  {{- end }}
  matchConditions:
  {{- with .Values.operator.namespaces }}
  - name: is-served
    expression: {{ printf "request.namespace in %s" (toJson .) | quote }}
  {{- end }}
  # Nobody reads the warnings of a controller.
  - name: is-not-by-a-controller
    expression: >-
      request.userInfo.username != '{{ include "quorate.operatorUser" . }}' &&
      (request.resource.resource.matches('^(deployment|statefulset|daemonset)s$') || !has(object.metadata.ownerReferences))
  - name: is-marked
    expression: >-
      {{- if $injects }}
      ['quorate.io/config', 'quorate.io/api'].exists(name, {{ $pod }}.?metadata.?annotations[?name].hasValue()) ||
      {{ $pod }}.?metadata.?labels[?'quorate.io/inject'].orValue('') == 'true' ||
      {{- end }}
      [dyn(object), {{ $pod }}].exists(holder, holder.?metadata.?labels[?'quorate.io/protect'].hasValue() ||
      ['protect', 'protected', 'protection', 'live', 'copied', 'settle-time', 'bake-time', 'gate-http', 'gate-metrics', 'ignore-logs', 'labels'].exists(name,
      holder.?metadata.?annotations[?('quorate.io/' + name)].hasValue()))
# Helm reads a config's status right after it has applied the config. This holds that write until the
# status is about the ConfigMaps and Secrets of the same release.
- name: current-status.quorate.io
  admissionReviewVersions: [v1]
  sideEffects: None
  failurePolicy: Ignore
  timeoutSeconds: 5
  clientConfig:
    service: {namespace: {{ .Release.Namespace }}, name: {{ $name }}, port: {{ .Values.injection.webhook.port }}, path: /await-status}
  rules:
  - {apiGroups: [quorate.io], apiVersions: ["*"], resources: [distributedconfigs], operations: [UPDATE], scope: Namespaced}
  {{- if .Values.protection.enabled }}
  - {apiGroups: [apps], apiVersions: [v1], resources: [deployments], operations: [UPDATE], scope: Namespaced}
  {{- end }}
  matchConditions:
  - name: is-a-config-or-keeps-a-failed-template
    expression: >-
      request.kind.kind != 'Deployment' || oldObject.metadata.?annotations[?'quorate.io/failed-template'].hasValue() &&
      dyn(object.spec).template == dyn(oldObject.spec).template
  {{- with .Values.operator.namespaces }}
  - name: is-served
    expression: {{ printf "request.namespace in %s" (toJson .) | quote }}
  {{- end }}
  - name: is-released-by-a-tool
    expression: >-
      request.userInfo.username != '{{ include "quorate.operatorUser" . }}' &&
      !(dyn(request).?options.?fieldManager.orValue('') in ['quorate-plugin', 'kubectl-quorate']) &&
      (object.metadata.?annotations[?'meta.helm.sh/release-name'].hasValue() || object.metadata.?labels[?'kustomize.toolkit.fluxcd.io/name'].hasValue())
# Flux reads the health of a Kustomization's objects right after it has applied them. This holds the
# write that announces those checks, until the statuses are about the ConfigMaps and Secrets.
- name: flux-health.quorate.io
  admissionReviewVersions: [v1]
  sideEffects: None
  failurePolicy: Ignore
  timeoutSeconds: 5
  clientConfig:
    service: {namespace: {{ .Release.Namespace }}, name: {{ $name }}, port: {{ .Values.injection.webhook.port }}, path: /await-status}
  rules:
  - {apiGroups: [kustomize.toolkit.fluxcd.io], apiVersions: ["*"], resources: [kustomizations/status], operations: [UPDATE], scope: Namespaced}
  matchConditions:
  - name: begins-its-health-checks
    expression: >-
      [dyn(oldObject), dyn(object)].map(version,
      version.?status.?conditions.orValue([]).exists(c, c.type == 'Healthy' && c.status == 'Unknown')) == [false, true]
{{- end }}
