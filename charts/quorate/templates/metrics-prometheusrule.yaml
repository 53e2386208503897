{{- /* The runbook_url of each alert leads to its section in docs/operations.md. Text in backticks
       is a template of Prometheus. */}}
{{- with .Values.metrics.prometheusRule }}
{{- if .enabled }}
{{- $workload := `{{ $labels.kind }} {{ $labels.namespace }}/{{ $labels.workload }}` }}
{{- $status := `kubectl quorate status {{ $labels.kind | toLower }}/{{ $labels.workload }} -n {{ $labels.namespace }} shows the cause and the next step.` }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "quorate.fullname" $ }}
  namespace: {{ $.Release.Namespace }}
  {{- include "quorate.annotations" (list $) }}
  labels:
    {{- include "quorate.labels" $ | nindent 4 }}
    {{- with .labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  groups:
  - name: quorate-operator
    rules:
    - alert: QuorateOperatorAbsent
      expr: absent(quorate_operator_leader{namespace="{{ $.Release.Namespace }}"} == 1)
      for: 5m
      {{- /* Only the injection webhook makes pods depend on the operator. */}}
      labels: {{ merge (dict "severity" (eq (include "quorate.injection.mode" $) "webhook" | ternary "critical" "warning")) .alertLabels | toJson }}
      annotations:
        summary: No operator of Quorate is the leader, or none provides metrics
        description: Changes of configs do not reach the pods. Running pods keep their files, and new pods of protected workloads use their sources directly. With the injection webhook, pods that ask for a sidecar cannot be created while no replica is ready.
        runbook_url: {{ .runbookURL }}#quorateoperatorabsent
    - alert: QuorateOperatorForbidden
      expr: sum(increase(quorate_operator_errors_total{namespace="{{ $.Release.Namespace }}",category="api_forbidden"}[15m])) > 0
      labels: {{ merge (dict "severity" "warning") .alertLabels | toJson }}
      annotations:
        summary: The API server rejects requests of Quorate's operator
        description: A right is missing, or a policy rejects them. The operator's log and the configs' conditions name the object.
        runbook_url: {{ .runbookURL }}#quorateoperatorforbidden
    - alert: QuorateOperatorApiErrors
      expr: sum(rate(quorate_operator_errors_total{namespace="{{ $.Release.Namespace }}",category=~"api_(timeout|unreachable|error|watch)"}[5m])) > 0.02
      for: 10m
      labels: {{ merge (dict "severity" "warning") .alertLabels | toJson }}
      annotations:
        summary: Requests of Quorate's operator to the API server fail
        description: More than one request or watch per minute has failed for ten minutes. Changes may be late.
        runbook_url: {{ .runbookURL }}#quorateoperatorapierrors
    # Every replica of the operator has this metric for every config. An active rollout, a pause and
    # spec.suspend are normal. A rollback has its own alert. This rule and the next two leave out
    # what the group quorate-workloads reports, so that one failure does not page twice.
    - alert: QuorateConfigNotReady
      expr: >-
        max by (namespace, name) (quorate_operator_config_ready{reason!~"RolloutProgressing|RolloutPaused|Suspended|RolledBack"}) == 0
        unless on (namespace, name) quorate_operator_workload_state{state=~"Failing|Halted|TakenBack|Held|SecretsDiffer|Unprotected|Unknown"}
      for: {{ .notReadyFor }}
      labels: {{ merge (dict "severity" "warning") .alertLabels | toJson }}
      annotations:
        summary: {{ `Config {{ $labels.namespace }}/{{ $labels.name }} is not ready` }}
        description: {{ `Its latest change is not published, or fails in its pods. kubectl -n {{ $labels.namespace }} get dcfg {{ $labels.name }} -o wide shows why.` }}
        runbook_url: {{ .runbookURL }}#quorateconfignotready
    # While a change is held or rolled back, no pod has it, so unhealthy pods are a second failure.
    - alert: QuoratePodsUnhealthy
      expr: >-
        max by (namespace, name) (quorate_operator_config_pods{state="unhealthy"}) > 0
        unless on (namespace, name) quorate_operator_workload_state{state=~"Failing|Halted"}
      for: 2m
      labels: {{ merge (dict "severity" "warning") .alertLabels | toJson }}
      annotations:
        summary: {{ `Pods of config {{ $labels.namespace }}/{{ $labels.name }} crash, are not ready, or fail to reload` }}
        description: {{ `kubectl quorate -n {{ $labels.namespace }} status {{ $labels.name }} names them in the condition PodsHealthy.` }}
        runbook_url: {{ .runbookURL }}#quoratepodsunhealthy
    - alert: QuorateSourceWaiting
      expr: >-
        max by (namespace, name, source) (quorate_operator_config_source_waiting) > 0
        unless on (namespace, name) quorate_operator_workload_state{state=~"Halted|TakenBack|Held"}
      for: 30m
      labels: {{ merge (dict "severity" "warning") .alertLabels | toJson }}
      annotations:
        summary: {{ `Config {{ $labels.namespace }}/{{ $labels.name }} has not published a change of {{ $labels.source }}` }}
        description: {{ `kubectl quorate -n {{ $labels.namespace }} status {{ $labels.name }} shows what it waits behind.` }}
        runbook_url: {{ .runbookURL }}#quoratesourcewaiting
    - alert: QuorateSecretLacking
      expr: max by (namespace, name, source) (quorate_operator_config_secret_lacking) > 0
      labels: {{ merge (dict "severity" "warning") .alertLabels | toJson }}
      annotations:
        summary: {{ `Serving pods of {{ $labels.namespace }}/{{ $labels.name }} lack the new values of {{ $labels.source }}` }}
        description: {{ `Keep the earlier values valid. kubectl quorate -n {{ $labels.namespace }} status {{ $labels.name }} names the pods.` }}
        runbook_url: {{ .runbookURL }}#quoratesecretlacking
    - alert: QuorateCertificateExpiring
      expr: min by (namespace, name, source) (quorate_operator_config_certificate_expiry_timestamp_seconds{state="renew"})
      for: 5m
      labels: {{ merge (dict "severity" "warning") .alertLabels | toJson }}
      annotations:
        summary: {{ `The pods of config {{ $labels.namespace }}/{{ $labels.name }} need another certificate from {{ $labels.source }}; theirs ends at {{ $value | humanizeTimestamp }}` }}
        description: It expires soon, is out of date, or does not match its key. The conditions CertificatesValid and SourcesPublished say which, and whether a renewal waits.
        runbook_url: {{ .runbookURL }}#quoratecertificateexpiring
    # The first half names the config, unless it protects a workload. The second half reports a
    # rollback that no scrape saw in a config's reason. Only the counter has it, without a name. The
    # counter rises before the reason changes, which `for` waits for.
    - alert: QuorateRolloutRolledBack
      expr: >-
        (max by (namespace, name) (max_over_time(quorate_operator_config_ready{reason="RolledBack"}[15m]))
          unless on (namespace, name) max_over_time(quorate_operator_workload_state[15m]))
        or (sum(increase(quorate_operator_rollouts_total{namespace="{{ $.Release.Namespace }}",outcome="rolled_back"}[15m])) > 0
          unless on () (max_over_time(quorate_operator_config_ready{reason="RolledBack"}[15m])
            and on (namespace, name) max_over_time(quorate_operator_config_ready{reason!="RolledBack"}[15m])))
      for: 1m
      labels: {{ merge (dict "severity" "warning") .alertLabels | toJson }}
      annotations:
        summary: {{ `A revision{{ if $labels.name }} of config {{ $labels.namespace }}/{{ $labels.name }}{{ end }} was rolled back` }}
        description: Pods or a gate rejected it, it missed its deadline, or a person aborted it. The config's condition Stalled says why.
        runbook_url: {{ .runbookURL }}#quoraterolloutrolledback
    - alert: QuoratePropagationSlow
      expr: histogram_quantile(0.99, sum by (le) (rate(quorate_operator_propagation_seconds_bucket{namespace="{{ $.Release.Namespace }}"}[10m]))) > {{ trimSuffix "s" .propagationAbove }}
      for: 10m
      labels: {{ merge (dict "severity" "warning") .alertLabels | toJson }}
      annotations:
        summary: Changes are published slowly ({{ `{{ $value | humanizeDuration }}` }} at the 99th percentile)
        description: The API server is slow, or the operator has too little CPU.
        runbook_url: {{ .runbookURL }}#quoratepropagationslow
  # Every replica of the operator reports every protected workload, so the labels of the replica are
  # dropped. The window of two minutes keeps an alert firing while the only replica restarts, and
  # counts towards `for`: with 3m, a state must last for about a minute.
  - name: quorate-workloads
    rules:
    - alert: QuorateWorkloadFailing
      expr: max by (namespace, name, kind, workload, state) (max_over_time(quorate_operator_workload_state{state="Failing"}[2m]))
      for: 3m
      labels: {{ merge (dict "severity" "critical") .alertLabels | toJson }}
      annotations:
        summary: {{ print `Pods are failing: ` $workload | quote }}
        description: {{ print `Its pods fail, and Quorate has not stopped that. ` $status | quote }}
        runbook_url: {{ .runbookURL }}#quorateworkloadfailing
    - alert: QuorateChangeStopped
      expr: max by (namespace, name, kind, workload, state) (max_over_time(quorate_operator_workload_state{state=~"Halted|TakenBack|Held"}[2m]))
      for: 3m
      labels: {{ merge (dict "severity" "warning") .alertLabels | toJson }}
      annotations:
        summary: {{ print `{{ if eq $labels.state "Halted" }}Release halted{{ else if eq $labels.state "TakenBack" }}Change rolled back{{ else }}Change held{{ end }}: ` $workload | quote }}
        description: {{ print `The workload does not run what was deployed. ` $status | quote }}
        runbook_url: {{ .runbookURL }}#quoratechangestopped
    - alert: QuorateWorkloadAtRisk
      expr: max by (namespace, name, kind, workload, state) (max_over_time(quorate_operator_workload_state{state=~"SecretsDiffer|Unprotected|Unknown"}[2m]))
      for: {{ .notReadyFor }}
      labels: {{ merge (dict "severity" "warning") .alertLabels | toJson }}
      annotations:
        summary: {{ print `{{ if eq $labels.state "SecretsDiffer" }}A Secret differs from that of another workload{{ else if eq $labels.state "Unprotected" }}Not protected{{ else }}State unknown{{ end }}: ` $workload | quote }}
        description: {{ print `{{ if eq $labels.state "SecretsDiffer" }}Another workload lacks a change of a Secret that both use.{{ else }}Quorate may not stop a bad change of this workload.{{ end }} ` $status | quote }}
        runbook_url: {{ .runbookURL }}#quorateworkloadatrisk
  - name: quorate-sidecars
    rules:
    - alert: QuorateSidecarStale
      expr: max by (namespace, pod, config) (quorate_sidecar_stale) == 1
      for: 2m
      labels: {{ merge (dict "severity" "warning") .alertLabels | toJson }}
      annotations:
        summary: {{ `Pod {{ $labels.namespace }}/{{ $labels.pod }} may have outdated files of config {{ $labels.config }}` }}
        description: Its sidecar could not confirm for spec.freshness.maxAge that they are the latest. It cannot reach the API server, or lacks rights.
        runbook_url: {{ .runbookURL }}#quoratesidecarstale
    - alert: QuorateSidecarErrors
      expr: sum by (namespace, pod, category) (increase(quorate_sidecar_errors_total{category=~"check_.*|content|disk|reload_hook|report"}[10m])) > 0
      for: 10m
      labels: {{ merge (dict "severity" "warning") .alertLabels | toJson }}
      annotations:
        summary: {{ `The sidecar of pod {{ $labels.namespace }}/{{ $labels.pod }} has errors ({{ $labels.category }})` }}
        description: The sidecar's log and the pod's ConfigReplica show what fails.
        runbook_url: {{ .runbookURL }}#quoratesidecarerrors
    - alert: QuorateRevisionsDiffer
      expr: max by (namespace, config) (quorate_sidecar_revision) != min by (namespace, config) (quorate_sidecar_revision)
      for: {{ .revisionsDifferFor }}
      labels: {{ merge (dict "severity" "warning") .alertLabels | toJson }}
      annotations:
        summary: {{ `The pods of config {{ $labels.namespace }}/{{ $labels.config }} have different revisions` }}
        description: A rollout is paused, or some pods reject or miss the latest revision. kubectl get crep shows which.
        runbook_url: {{ .runbookURL }}#quoraterevisionsdiffer
  - name: quorate-coordination
    rules:
    - alert: QuorateLockLost
      expr: sum by (namespace, pod) (increase(quorate_sidecar_locks_lost_total[15m])) > 0
      labels: {{ merge (dict "severity" "warning") .alertLabels | toJson }}
      annotations:
        summary: {{ `Pod {{ $labels.namespace }}/{{ $labels.pod }} lost a lock that it held` }}
        description: The lock expired or was taken by force. The sidecar's log names lock and reason.
        runbook_url: {{ .runbookURL }}#quoratelocklost
    - alert: QuorateLocksUntracked
      expr: max(quorate_operator_locks_untracked{namespace="{{ $.Release.Namespace }}"}) > 0
      for: 5m
      labels: {{ merge (dict "severity" "warning") .alertLabels | toJson }}
      annotations:
        summary: A namespace has more locks in use than Quorate's operator can track
        description: Dead holders of further locks are removed late. The operator's log names the namespace.
        runbook_url: {{ .runbookURL }}#quoratelocksuntracked
    - alert: QuorateQueueAlmostFull
      expr: >-
        max by (namespace, name) (
          sum without (state) (quorate_operator_queue_messages{state=~"ready|claimed"}) / quorate_operator_queue_max_messages > 0.8
          or quorate_operator_queue_bytes / quorate_operator_queue_max_bytes > 0.8)
      for: 5m
      labels: {{ merge (dict "severity" "warning") .alertLabels | toJson }}
      annotations:
        summary: {{ `Queue {{ $labels.namespace }}/{{ $labels.name }} is {{ $value | humanizePercentage }} full` }}
        description: A queue rejects messages at spec.maxLength and at spec.maxBytes.
        runbook_url: {{ .runbookURL }}#quoratequeuealmostfull
    - alert: QuorateDeadLetters
      expr: max by (namespace, name) (quorate_operator_queue_messages{state="dead"}) > 0
      for: 5m
      labels: {{ merge (dict "severity" "warning") .alertLabels | toJson }}
      annotations:
        summary: {{ `Queue {{ $labels.namespace }}/{{ $labels.name }} has dead letters` }}
        description: No consumer acknowledged these messages before their last attempt ended.
        runbook_url: {{ .runbookURL }}#quoratedeadletters
{{- end }}
{{- end }}
