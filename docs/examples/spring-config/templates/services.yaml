{{- if not (has .Values.environment .Values.environments) }}
{{- fail "environment must be one of environments" }}
{{- end }}
{{- $others := without .Values.environments .Values.environment }}
{{- range $name, $service := .Values.services }}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: {{ $name }}}
data:
  {{- range $path, $_ := $.Files.Glob "config-repo/*" }}
  {{- $file := base $path }}
  {{- $isOwn := regexMatch (printf "^(application|%s)(-.+)?[.](ya?ml|properties)$" $name) $file }}
  {{- $isElsewhere := and $others (regexMatch (printf "-(%s)[.][a-z]+$" (join "|" $others)) $file) }}
  {{- if and $isOwn (not $isElsewhere) }}
  {{ $file }}: {{ $.Files.Get $path | quote }}
  {{- end }}
  {{- end }}
{{- if $service.refresh }}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: {{ $name }}}
spec:
  filesFrom: [{configMapRef: {name: {{ $name }}}}]
  access: {serviceAccounts: [{{ $name }}]}
  rollout: {strategy: Canary, stepBakeTime: 30s}
{{- end }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: {{ $name }}}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  {{- if not $service.refresh }}
  annotations: {quorate.io/protect: "true"}
  {{- end }}
spec:
  replicas: {{ dig "replicas" 2 $service }}
  selector: {matchLabels: {app: {{ $name }}}}
  template:
    metadata:
      labels:
        app: {{ $name }}
      {{- if $service.refresh }}
        quorate.io/inject: "true"
      annotations:
        quorate.io/config: {{ $name }}
        quorate.io/notify-http: {{ $service.refresh }}
      {{- end }}
    spec:
      serviceAccountName: {{ $name }}
      containers:
      - name: app
        image: {{ $service.image }}
        env:
        - {name: SPRING_CLOUD_CONFIG_ENABLED, value: "false"}
        - {name: SPRING_CONFIG_NAME, value: "application,{{ $name }}"}
        - {name: SPRING_CONFIG_ADDITIONALLOCATION, value: /etc/quorate/{{ $name }}/}
        - {name: SPRING_PROFILES_ACTIVE, value: {{ $.Values.environment }}}
        {{- range $service.env }}
        - {{ toJson . }}
        {{- end }}
        readinessProbe:
          httpGet: {path: /readyz, port: 8080}
      {{- if not $service.refresh }}
        volumeMounts: [{name: config, mountPath: /etc/quorate/{{ $name }}}]
      volumes: [{name: config, configMap: {name: {{ $name }}}}]
      {{- end }}
{{- end }}
