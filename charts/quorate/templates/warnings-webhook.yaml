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
      oldObject != null && dyn(oldObject).?spec.?template.?metadata.?annotations[?'quorate.io/stamp'].hasValue() ||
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
  matchConditions:
  {{- with .Values.operator.namespaces }}
  - name: is-served
    expression: {{ printf "request.namespace in %s" (toJson .) | quote }}
  {{- end }}
  - name: is-released-by-a-tool
    expression: >-
      request.userInfo.username != '{{ include "quorate.operatorUser" . }}' &&
      !(dyn(request).?options.?fieldManager.orValue('') in ['quorate-plugin', 'kubectl-quorate']) &&
      (object.metadata.?annotations[?'meta.helm.sh/release-name'].hasValue() || object.metadata.?labels[?'kustomize.toolkit.fluxcd.io/name'].hasValue())
{{- with include "quorate.protection.kinds" . }}
# Helm 4 reads a protected workload's status right after it has applied the workload. This gives it a
# condition that keeps Helm waiting. Any other write than an apply could fail for that new version.
- name: helm-signal.quorate.io
  admissionReviewVersions: [v1]
  sideEffects: NoneOnDryRun
  failurePolicy: Ignore
  timeoutSeconds: 5
  clientConfig:
    service: {namespace: {{ $.Release.Namespace }}, name: {{ $name }}, port: {{ $.Values.injection.webhook.port }}, path: /signal-helm}
  rules:
  - {apiGroups: [apps], apiVersions: [v1], resources: [{{ lower . | replace "," "s, " }}s], operations: [UPDATE], scope: Namespaced}
  matchConditions:
  {{- with $.Values.operator.namespaces }}
  - name: is-served
    expression: {{ printf "request.namespace in %s" (toJson .) | quote }}
  {{- end }}
  - name: has-a-stamp
    expression: oldObject.spec.?template.?metadata.?annotations[?'quorate.io/stamp'].hasValue()
  - name: is-applied-by-helm
    expression: >-
      [dyn(request).?options.?fieldManager.orValue('')].all(manager, manager.contains('helm') &&
      object.metadata.?managedFields.orValue([]).filter(entry, entry.manager == manager).map(entry, entry.operation) == ['Apply'])
{{- end }}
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
  # After a cancelled check, Healthy is still Unknown when the next one begins.
  - name: begins-its-health-checks
    expression: >-
      dyn(object).?status.?conditions.orValue([]).exists(c, c.type == 'Healthy' && c.status == 'Unknown') &&
      dyn(object).status.conditions != dyn(oldObject).?status.?conditions.orValue([])
{{- end }}
