{{- /*
`helm test`: checks that a config becomes a file in a pod. The pod runs only the sidecar, which exits with 0 when the file
exists. It has exactly the rights that a pod of this config needs. The objects of a failed test stay for inspection, until
the next test deletes them.

Helm knows kinds only when it has a cluster. Without one the test is left out, because `helm template | kubectl apply`
would create its config before the CRD is served.
*/}}
{{- if .Capabilities.APIVersions.Has "v1/Pod" }}
{{- $name := printf "%s-test" (include "quorate.fullname" .) }}
{{- $namespace := .Release.Namespace }}
{{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- with .Values.operator.namespaces }}
{{- if not (has $namespace .) }}{{ $namespace = first . }}{{ end }}
{{- end }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  {{- include "quorate.annotations" (list . (merge (dict "helm.sh/hook-weight" "0") $hook)) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  {{- include "quorate.annotations" (list . (merge (dict "helm.sh/hook-weight" "0") $hook)) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
rules:
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [{{ $name }}.quorate]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  {{- include "quorate.annotations" (list . (merge (dict "helm.sh/hook-weight" "0") $hook)) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects: [{kind: ServiceAccount, name: {{ $name }}, namespace: {{ $namespace }}}]
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  {{- include "quorate.annotations" (list . (merge (dict "helm.sh/hook-weight" "1") $hook)) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  layers: [{name: test, inline: {works: true}}]
  files: [{path: works.yaml}]
---
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  {{- include "quorate.annotations" (list . (merge (dict "helm.sh/hook-weight" "2") $hook)) }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
    app.kubernetes.io/component: test
spec:
  restartPolicy: Never
  # Includes the time to pull the image.
  activeDeadlineSeconds: 180
  serviceAccountName: {{ $name }}
  automountServiceAccountToken: true
  enableServiceLinks: false
  securityContext:
    {{- toYaml .Values.podSecurityContext | nindent 4 }}
  {{- with .Values.imagePullSecrets }}
  imagePullSecrets:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.nodeSelector }}
  nodeSelector:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.tolerations }}
  tolerations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  containers:
  - name: sidecar
    image: {{ include "quorate.image" (list . .Values.sidecar.image) }}
    imagePullPolicy: {{ include "quorate.pullPolicy" (list . .Values.sidecar.image) }}
    args: [--once, --config={{ $name }}, --namespace={{ $namespace }}, --directory=/files]
    terminationMessagePolicy: FallbackToLogsOnError
    securityContext:
      {{- toYaml .Values.securityContext | nindent 6 }}
    resources:
      {{- toYaml .Values.sidecar.resources | nindent 6 }}
    volumeMounts:
    - {name: files, mountPath: /files}
  volumes:
  - name: files
    emptyDir: {medium: Memory, sizeLimit: 1Mi}
{{- end }}
