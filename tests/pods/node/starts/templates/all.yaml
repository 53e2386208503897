{{- define "metadata" }}
labels: {app: {{ .app }}, quorate.io/inject: {{ not .Values.plain | quote }}}
annotations:
  quorate.io/config: web
  quorate.io/volume.web: config
  quorate.io/watches-files: "true"
  {{- if .Values.checksum }}
  checksum: {{ sha256sum .Values.value | quote }}
  {{- end }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: web
  {{- if eq .Values.migration "hook" }}
  annotations: {helm.sh/hook: "pre-install,pre-upgrade", helm.sh/hook-weight: "-1"}
  {{- end }}
data:
  value: {{ .Values.value }}
  port: {{ .Values.port | quote }}
  members: "{{ range until (int .Values.replicas) }}web-{{ . }} {{ end }}"
{{- if not .Values.plain }}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: web}
spec:
  filesFrom: [{configMapRef: {name: web}}]
  access: {serviceAccounts: [default]}
  selector: {matchLabels: {app: web}}
  rollout: {strategy: Canary, stepBakeTime: 5s}
{{- end }}
{{- if and .Values.migration (gt (int .Values.version) 1) }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: migrate
  {{- if eq .Values.migration "hook" }}
  annotations: {helm.sh/hook: pre-upgrade}
  {{- end }}
spec:
  template:
    metadata: {{- include "metadata" (dict "app" "migrate" "Values" .Values) | nindent 6 }}
    spec:
      restartPolicy: OnFailure
      terminationGracePeriodSeconds: 1
      containers:
      - name: app
        image: localhost/busybox:1
        command: [cat, /etc/web/value]
        volumeMounts: [{name: config, mountPath: /etc/web}]
      volumes: [{name: config, configMap: {name: web}}]
{{- end }}
---
apiVersion: apps/v1
kind: {{ ternary "StatefulSet" "Deployment" .Values.members }}
metadata: {name: web}
spec:
  replicas: {{ .Values.replicas }}
  selector: {matchLabels: {app: web}}
  template:
    metadata: {{- include "metadata" (dict "app" "web" "Values" .Values) | nindent 6 }}
    spec:
      terminationGracePeriodSeconds: 1
      {{- if eq .Values.migration "job" }}
      # The test tells each pod of the second version when the migration has succeeded.
      initContainers:
      - name: wait
        image: localhost/busybox:1
        command: [sh, -c, 'until [ {{ .Values.version }} = 1 -o -e /migrated ]; do sleep 1; done']
      {{- end }}
      containers:
      - name: app
        image: localhost/busybox:1
        command:
        - sh
        - -ec
        - |
          : version {{ .Values.version }}
          grep -v bad /etc/web/value
          {{- if .Values.members }}
          grep -qw "$HOSTNAME" /etc/web/members
          {{- end }}
          exec httpd -f -p "$(cat /etc/web/port)"
        readinessProbe: {tcpSocket: {port: {{ .Values.port }}}, periodSeconds: 1, timeoutSeconds: 5}
        volumeMounts: [{name: config, mountPath: /etc/web}]
      volumes: [{name: config, configMap: {name: web}}]
