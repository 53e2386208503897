apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ .Release.Name }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}
  {{- if not .Values.plain }}
  annotations: {{ toJson .Values.annotations }}
  {{- end }}
spec:
  replicas: {{ .Values.replicas }}
  strategy: {type: {{ .Values.strategy }}}
  selector:
    matchLabels: {app: {{ .Release.Name }}}
  template:
    metadata:
      labels:
        app: {{ .Release.Name }}
      annotations:
        {{- if .Values.plain }}
        checksum: {{ .Values.config | sha256sum | quote }}
        {{- else }}
        quorate.io/config: {{ .Release.Name }}
        quorate.io/watches-files: "true"
        {{- end }}
    spec:
      serviceAccountName: {{ .Release.Name }}
      terminationGracePeriodSeconds: 1
      containers:
      - name: app
        image: {{ .Values.image }}
        # It reads its port only at the start, and its key every second.
        command:
        - sh
        - -ec
        - |
          file=/etc/quorate/{{ .Release.Name }}/app.yaml
          grep -q '^{{ .Values.needs }}:' $file
          httpd -p "$(sed -n 's/^port: //p' $file)"
          while grep -q '^{{ .Values.needs }}:' $file; do sleep 1; done
          exit 1
        readinessProbe:
          tcpSocket: {port: 8080}
          periodSeconds: 1
      {{- if .Values.plain }}
        volumeMounts:
        - {name: config, mountPath: /etc/quorate/{{ .Release.Name }}}
      volumes:
      - name: config
        configMap: {name: {{ .Release.Name }}}
      {{- end }}
