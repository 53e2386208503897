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
  filesFrom:
  - configMapRef: {name: web}
  {{- if .Values.password }}
  - secretRef: {name: login}
  {{- end }}
  access: {serviceAccounts: [default]}
  {{- if not .Values.shortest }}
  selector: {matchLabels: {app: web}}
  rollout: {stepBakeTime: 5s}
  {{- else if .Values.pause }}
  rollout: {steps: [{pods: 1, bakeTime: 1m}, {pause: {}}]}
  {{- end }}
{{- end }}
{{- if .Values.password }}
---
apiVersion: v1
kind: Secret
metadata: {name: login}
stringData: {password: {{ .Values.password }}}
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
  backoffLimit: 0
  template:
    metadata: {{- include "metadata" (dict "app" "migrate" "Values" .Values) | nindent 6 }}
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 1
      containers:
      - name: app
        image: localhost/busybox:1
        command: [grep, -v, typo, /etc/web/value]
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
          if grep -q hang /etc/web/value; then exec sleep 1000; fi
          {{- if .Values.members }}
          grep -qw "$HOSTNAME" /etc/web/members
          {{- end }}
          {{- if .Values.follows }}
          httpd -p "$(cat /etc/web/port)"
          until grep -q bad /etc/web/value; do
            grep -q deaf /etc/web/value && killall -q httpd || true
            sleep 1
          done
          exit 1
          {{- else }}
          exec httpd -f -p "$(cat /etc/web/port)"
          {{- end }}
        readinessProbe: {tcpSocket: {port: {{ .Values.port }}}, periodSeconds: 1, timeoutSeconds: 5}
        volumeMounts: [{name: config, mountPath: /etc/web}]
      {{- if and .Values.password .Values.plain }}
      volumes: [{name: config, projected: {sources: [configMap: {name: web}, secret: {name: login}]}}]
      {{- else }}
      volumes: [{name: config, configMap: {name: web}}]
      {{- end }}
