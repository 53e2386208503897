{{- $webhook := include "quorate.webhook" . -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "quorate.operator" . }}
  namespace: {{ .Release.Namespace }}
  {{- $leftOut := include "quorate.leftOut" . }}
  {{- include "quorate.annotations" (list . (ternary (dict) (dict "chart.quorate.io/without" $leftOut) (empty $leftOut))) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
    app.kubernetes.io/component: operator
spec:
  replicas: {{ .Values.replicaCount }}
  {{- if .Values.hostNetwork }}
  # A new operator may need the ports of an old one.
  strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 1, maxUnavailable: 1}}
  {{- else }}
  # A new operator is ready before an old one stops and hands over.
  strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}
  {{- end }}
  revisionHistoryLimit: 3
  selector:
    matchLabels:
      {{- include "quorate.operatorSelector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "quorate.labels" . | nindent 8 }}
        app.kubernetes.io/component: operator
        quorate.io/metrics: "true"
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        kubectl.kubernetes.io/default-container: operator
        {{- /* Helm prints no notes when --wait fails, so `kubectl describe pod` has to say it. */}}
        {{- if include "quorate.isUnpublished" (list . .Values.image) }}
        chart.quorate.io/note: {{ include "quorate.unpublishedAdvice" . | quote }}
        {{- end }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ include "quorate.serviceAccount" . }}
      automountServiceAccountToken: true
      {{- if .Values.hostNetwork }}
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      {{- end }}
      # Environment variables for other Services are not needed.
      enableServiceLinks: false
      # The operator hands over and exits. The next leader completes interrupted work.
      terminationGracePeriodSeconds: 10
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      containers:
      - name: operator
        image: {{ include "quorate.image" (list . .Values.image) }}
        imagePullPolicy: {{ include "quorate.pullPolicy" (list . .Values.image) }}
        args:
        - --listen={{ .Values.injection.listen }}:{{ .Values.metrics.port }}
        - --log-format={{ .Values.operator.log.format }}
        - --leader-elect
        - --leader-elect-lease={{ include "quorate.operator" . }}
        - --leader-elect-lease-duration={{ .Values.operator.leaderElection.leaseDuration }}
        {{- range .Values.operator.namespaces }}
        - --namespace={{ . }}
        {{- end }}
        {{- range .Values.collectors }}
        - --collector={{ .namespace }}:{{ .label }}
        {{- end }}
        {{- if include "quorate.restarts" . }}
        - --workload-kinds={{ join "," .Values.workloads.kinds }}
        {{- end }}
        {{- if .Values.protection.enabled }}
        - --protect-workloads
        {{- end }}
        {{- if .Values.volumeRefresh.enabled }}
        - --refresh-volumes
        {{- end }}
        {{- if not .Values.coordination.enabled }}
        - --disable-coordination
        {{- end }}
        - {{ join "," .Values.operator.allowedDestinations | printf "--allowed-destinations=%s" | quote }}
        {{- if .Values.operator.revealGateValues }}
        - --reveal-gate-values
        {{- end }}
        {{- if $webhook }}
        - --webhook={{ .Release.Namespace }}/{{ $webhook }}
        - --webhook-listen={{ .Values.injection.listen }}:{{ .Values.injection.webhook.port }}
        - {{ include "quorate.webhook.parameters" . | printf "--webhook-parameters=%s" | quote }}
        {{- end }}
        {{- if eq (include "quorate.injection.mode" .) "webhook" }}
        - --report-refused-pods
        {{- end }}
        {{- with .Values.extraArgs }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        env:
        - {name: RUST_LOG, value: {{ .Values.operator.log.level | quote }}}
        # Otherwise glibc keeps the memory of the largest config once for each thread.
        - {name: MALLOC_ARENA_MAX, value: "1"}
        - {name: QUORATE_CONTAINER_MEMORY_MIB, valueFrom: {resourceFieldRef: {resource: limits.memory, divisor: 1Mi}}}
        {{- range $name, $value := .Values.operator.resolver }}
        - {name: QUORATE_RESOLVER_{{ get (dict "workers" "WORKERS" "cpuSeconds" "CPU_SECONDS" "memoryMiB" "MEMORY_MIB") $name }}, value: {{ quote $value }}}
        {{- end }}
        {{- if .Values.operator.trustedCA.configMap }}
        - {name: SSL_CERT_FILE, value: /etc/trusted-ca/{{ .Values.operator.trustedCA.key }}}
        {{- end }}
        {{- with .Values.notifications }}
        {{- if .secretRef.name }}
        - {name: QUORATE_NOTIFY_URL, valueFrom: {secretKeyRef: {name: {{ quote .secretRef.name }}, key: {{ quote .secretRef.key }}, optional: true}}}
        {{- else if .url }}
        - {name: QUORATE_NOTIFY_URL, value: {{ .url | replace "$" "$$" | quote }}}
        {{- end }}
        {{- if and .secretRef.name .secretRef.proxyKey }}
        - {name: QUORATE_NOTIFY_PROXY, valueFrom: {secretKeyRef: {name: {{ quote .secretRef.name }}, key: {{ quote .secretRef.proxyKey }}, optional: true}}}
        {{- else if .proxy }}
        - {name: QUORATE_NOTIFY_PROXY, value: {{ .proxy | replace "$" "$$" | quote }}}
        {{- end }}
        {{- end }}
        - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: POD_UID, valueFrom: {fieldRef: {fieldPath: metadata.uid}}}
        - {name: CONTAINER_NAME, value: operator}
        - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
        {{- with .Values.extraEnv }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        ports:
        - {name: metrics, containerPort: {{ .Values.metrics.port }}}
        {{- if $webhook }}
        - {name: webhook, containerPort: {{ .Values.injection.webhook.port }}}
        # API servers call a replica until they learn that it ends.
        lifecycle: {preStop: {sleep: {seconds: 3}}}
        {{- end }}
        # Fails if the main loop is stuck for a minute, but not if the API server is unavailable.
        livenessProbe:
          httpGet: {path: /livez, port: metrics}
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 3
        readinessProbe:
          {{- if $webhook }}
          # A watch that fails in one namespace must not stop the pods of all others.
          httpGet: {path: /readyz, port: webhook, scheme: HTTPS}
          {{- else }}
          # The response names the problem, such as a failed watch or a missing CRD.
          httpGet: {path: /readyz, port: metrics}
          {{- end }}
          periodSeconds: 5
          timeoutSeconds: 5
        terminationMessagePolicy: FallbackToLogsOnError
        securityContext:
          {{- toYaml .Values.securityContext | nindent 10 }}
        resources:
          {{- toYaml .Values.resources | nindent 10 }}
        {{- if or .Values.operator.trustedCA.configMap .Values.extraVolumeMounts }}
        volumeMounts:
        {{- if .Values.operator.trustedCA.configMap }}
        - {name: trusted-ca, mountPath: /etc/trusted-ca, readOnly: true}
        {{- end }}
        {{- with .Values.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- end }}
      {{- if or .Values.operator.trustedCA.configMap .Values.extraVolumes }}
      volumes:
      {{- with .Values.operator.trustedCA.configMap }}
      - name: trusted-ca
        configMap: {name: {{ . }}}
      {{- end }}
      {{- with .Values.extraVolumes }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
      {{- $selector := dict "labelSelector" (dict "matchLabels" (include "quorate.operatorSelector" $ | fromYaml)) }}
      {{- range . }}
      - {{ toYaml (merge (deepCopy .) $selector) | nindent 8 | trim }}
      {{- end }}
      {{- end }}
