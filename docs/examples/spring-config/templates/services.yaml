{{- if not (has .Values.environment .Values.environments) }}
{{- fail "environment must be one of environments" }}
{{- end }}
{{- range $name, $service := .Values.services }}
{{- $found := include "spring.service" (dict "root" $ "searchPaths" $.Values.searchPaths "name" $name) | fromJson }}
{{- if and $.Values.searchPaths (not $found.active) }}
{{- fail (printf "service %s matches no file in config-repo with the names %v and the profiles %v: check searchPaths, and the service's configName and profiles" $name $found.names $found.profiles) }}
{{- end }}
{{- $home := printf "/etc/quorate/%s" $name }}
{{- /* Each folder has a ConfigMap, because two folders may have files of the same name. */}}
{{- $byFolder := dict "." list }}
{{- range $found.files }}
{{- $_ := set $byFolder (dir .) (append (dig (dir .) list $byFolder) (base .)) }}
{{- end }}
{{- $configMaps := dict }}
{{- range $folder, $files := $byFolder }}
{{- $_ := set $configMaps $folder (include "spring.configMapName" (dict "name" $name "folder" $folder)) }}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: {{ get $configMaps $folder }}}
{{ include "spring.content" (dict "root" $ "folder" $folder "files" $files) }}
{{- end }}
{{- /* With semicolons, a profile's file wins over the plain files of all folders, as on the server. */}}
{{- $locations := list }}
{{- range $found.locations }}
{{- if regexMatch "[,;*]" . }}
{{- fail (printf "config-repo/%s: Spring cannot be given a folder with a comma, a semicolon or a star in its name: rename the folder" .) }}
{{- end }}
{{- $locations = append $locations (printf "%s/" (printf "%s/%s" $home . | clean)) }}
{{- end }}
{{- if $service.refresh }}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: {{ $name }}}
spec:
  filesFrom: [{configMapRef: {name: {{ $name }}}}]
  {{- with omit $byFolder "." }}
  files:
  {{- range $folder, $files := . }}
  {{- range $files }}
  - path: {{ printf "%s/%s" $folder . | quote }}
    configMapKeyRef: {name: {{ get $configMaps $folder }}, key: {{ quote . }}}
  {{- end }}
  {{- end }}
  {{- end }}
  access: {serviceAccounts: [{{ $name }}]}
  rollout: {stepBakeTime: 30s}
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
        - {name: SPRING_CONFIG_NAME, value: {{ join "," $found.names | quote }}}
        - {name: SPRING_CONFIG_ADDITIONALLOCATION, value: {{ join ";" $locations | quote }}}
        - {name: SPRING_PROFILES_ACTIVE, value: {{ join "," $found.profiles | quote }}}
        {{- range $service.env }}
        - {{ toJson . }}
        {{- end }}
        readinessProbe:
          httpGet: {path: /readyz, port: 8080}
      {{- if not $service.refresh }}
        volumeMounts:
        {{- range $folder, $_ := $configMaps }}
        - name: {{ include "spring.volumeName" $folder }}
          mountPath: {{ printf "%s/%s" $home $folder | clean | quote }}
        {{- end }}
      volumes:
      {{- range $folder, $configMap := $configMaps }}
      - {name: {{ include "spring.volumeName" $folder }}, configMap: {name: {{ $configMap }}}}
      {{- end }}
      {{- end }}
{{- end }}
