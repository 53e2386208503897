apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ .Release.Name }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}
spec:
  selector:
    matchLabels: {app: {{ .Release.Name }}}
  template:
    metadata:
      labels:
        app: {{ .Release.Name }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        checksum/config: {{ include (print .Template.BasePath "/configmap.yaml") . | sha256sum }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ .Release.Name }}
      terminationGracePeriodSeconds: 1
      securityContext: {runAsUser: 1000}
      containers:
      - name: shop
        image: busybox:1.37
        command: [sh, -c, "grep -Ex 'workers [0-9]+' /etc/shop.conf && exec httpd -f -p 8080 -h /www"]
        readinessProbe:
          httpGet: {path: /, port: 8080}
          periodSeconds: 1
          timeoutSeconds: 10
        volumeMounts:
        - {name: pages, mountPath: /www}
        - {name: settings, mountPath: /etc/shop.conf, subPath: shop.conf}
      volumes:
      - name: pages
        configMap:
          name: {{ .Release.Name }}
          items: [{key: page, path: index.html}]
      - name: settings
        configMap:
          name: {{ .Release.Name }}
