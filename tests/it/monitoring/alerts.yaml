# Unit tests of the chart's alerts, for `promtool test rules`. Series have a sample a minute. A case
# without exp_alerts expects silence. A lone 0x20 needs quotes, or YAML reads a hexadecimal number.
rule_files: [rules.yaml]
evaluation_interval: 1m
tests:
# A standby alone is not enough, and a short gap is no alert.
- interval: 1m
  input_series:
  - series: quorate_operator_leader{namespace="quorate-system",pod="a"}
    values: 1x10 stale
  - series: quorate_operator_leader{namespace="quorate-system",pod="b"}
    values: "0x30"
  alert_rule_test:
  - {alertname: QuorateOperatorAbsent, eval_time: 10m}
  - {alertname: QuorateOperatorAbsent, eval_time: 14m}
  - alertname: QuorateOperatorAbsent
    eval_time: 17m
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations: {summary: "No operator of Quorate is the leader, or none provides metrics"}
# A source may wait for a short pause, and a certificate may be far from its end.
- interval: 1m
  input_series:
  - series: quorate_operator_config_source_waiting{namespace="shop",name="web",source="Secret shop/tls"}
    values: 1x40
  - series: quorate_operator_config_certificate_expiry_timestamp_seconds{namespace="shop",name="web",source="Secret shop/tls",state="valid"}
    values: 86400x10 stale
  - series: quorate_operator_config_certificate_expiry_timestamp_seconds{namespace="shop",name="web",source="Secret shop/tls",state="renew"}
    values: _x11 86400x10
  alert_rule_test:
  - {alertname: QuorateSourceWaiting, eval_time: 29m}
  - alertname: QuorateSourceWaiting
    eval_time: 31m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, name: web, source: Secret shop/tls}
      exp_annotations: {summary: Config shop/web has not published a change of Secret shop/tls}
  - {alertname: QuorateCertificateExpiring, eval_time: 10m}
  - alertname: QuorateCertificateExpiring
    eval_time: 17m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, name: web, source: Secret shop/tls}
      exp_annotations:
        summary: The pods of config shop/web need another certificate from Secret shop/tls; theirs ends at 1970-01-02 00:00:00 +0000 UTC
# An old password may be revoked at any moment.
- interval: 1m
  input_series:
  - series: quorate_operator_config_secret_lacking{namespace="shop",name="deployment-web",source="secret/db"}
    values: _ 1 stale
  alert_rule_test:
  - alertname: QuorateSecretLacking
    eval_time: 1m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, name: deployment-web, source: secret/db}
      exp_annotations: {summary: Serving pods of shop/deployment-web lack the new values of secret/db}
  - {alertname: QuorateSecretLacking, eval_time: 3m}
# One rejection is enough. Conflicts are normal.
- interval: 1m
  input_series:
  - series: quorate_operator_errors_total{namespace="quorate-system",category="api_forbidden"}
    values: 0x5 1x30
  - series: quorate_operator_errors_total{namespace="quorate-system",category="api_conflict"}
    values: 0+9x35
  alert_rule_test:
  - {alertname: QuorateOperatorForbidden, eval_time: 5m}
  - {alertname: QuorateOperatorForbidden, eval_time: 25m}
  - alertname: QuorateOperatorForbidden
    eval_time: 7m
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations: {summary: "The API server rejects requests of Quorate's operator"}
# One error a minute is tolerated.
- interval: 1m
  input_series:
  - series: quorate_operator_errors_total{namespace="quorate-system",category="api_timeout"}
    values: 0+1x20 25+5x20
  alert_rule_test:
  - {alertname: QuorateOperatorApiErrors, eval_time: 20m}
  - {alertname: QuorateOperatorApiErrors, eval_time: 28m}
  - alertname: QuorateOperatorApiErrors
    eval_time: 35m
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations: {summary: "Requests of Quorate's operator to the API server fail"}
# A change of the reason does not reset the time. A rollout is normal.
- interval: 1m
  input_series:
  - series: quorate_operator_config_ready{namespace="shop",name="web",reason="SourceMissing"}
    values: 0x5 stale
  - series: quorate_operator_config_ready{namespace="shop",name="web",reason="SourceInvalid"}
    values: _x6 0x20
  - series: quorate_operator_config_ready{namespace="shop",name="db",reason="RolloutProgressing"}
    values: "0x20"
  alert_rule_test:
  - {alertname: QuorateConfigNotReady, eval_time: 9m}
  - alertname: QuorateConfigNotReady
    eval_time: 11m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, name: web}
      exp_annotations: {summary: "Config shop/web is not ready"}
# A single crash, which shows for a minute, is no alert.
- interval: 1m
  input_series:
  - series: quorate_operator_config_pods{namespace="shop",name="web",state="unhealthy"}
    values: 0 1 1 0x2 2x10
  - series: quorate_operator_config_pods{namespace="shop",name="web",state="applied"}
    values: 3x16
  alert_rule_test:
  - {alertname: QuoratePodsUnhealthy, eval_time: 2m}
  - alertname: QuoratePodsUnhealthy
    eval_time: 9m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, name: web}
      exp_annotations: {summary: "Pods of config shop/web crash, are not ready, or fail to reload"}
# A restart of the operator is no rollback.
- interval: 1m
  input_series:
  - series: quorate_operator_rollouts_total{namespace="quorate-system",outcome="rolled_back"}
    values: 3x2 0x2 1x30
  - series: quorate_operator_rollouts_total{namespace="quorate-system",outcome="accepted"}
    values: 0+1x35
  alert_rule_test:
  - {alertname: QuorateRolloutRolledBack, eval_time: 5m}
  - {alertname: QuorateRolloutRolledBack, eval_time: 25m}
  - alertname: QuorateRolloutRolledBack
    eval_time: 7m
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations: {summary: "A revision was rolled back"}
# Each way to stop a change is named, with the namespace of its workload.
- interval: 1m
  input_series:
  - series: quorate_operator_workload_state{namespace="shop",name="deployment-web",kind="Deployment",workload="web",state="Halted",pod="a"}
    values: 1x20
  - series: quorate_operator_workload_state{namespace="bank",name="deployment-web",kind="Deployment",workload="web",state="TakenBack",pod="a"}
    values: 1x20
  - series: quorate_operator_workload_state{namespace="shop",name="statefulset-db",kind="StatefulSet",workload="db",state="Held",pod="a"}
    values: 1x20
  alert_rule_test:
  - {alertname: QuorateChangeStopped, eval_time: 2m}
  - {alertname: QuorateWorkloadFailing, eval_time: 15m}
  - {alertname: QuorateWorkloadAtRisk, eval_time: 15m}
  - alertname: QuorateChangeStopped
    eval_time: 4m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, name: deployment-web, kind: Deployment, workload: web, state: Halted}
      exp_annotations: {summary: "Release halted: Deployment shop/web"}
    - exp_labels: {severity: warning, namespace: bank, name: deployment-web, kind: Deployment, workload: web, state: TakenBack}
      exp_annotations: {summary: "Change rolled back: Deployment bank/web"}
    - exp_labels: {severity: warning, namespace: shop, name: statefulset-db, kind: StatefulSet, workload: db, state: Held}
      exp_annotations: {summary: "Change held: StatefulSet shop/db"}
# A change that goes well is no alert, however long it takes.
- interval: 1m
  input_series:
  - series: quorate_operator_workload_state{namespace="shop",name="deployment-a",kind="Deployment",workload="a",state="Stable",pod="a"}
    values: 1x20
  - series: quorate_operator_workload_state{namespace="shop",name="deployment-b",kind="Deployment",workload="b",state="Waiting",pod="a"}
    values: 1x20
  - series: quorate_operator_workload_state{namespace="shop",name="deployment-c",kind="Deployment",workload="c",state="Trying",pod="a"}
    values: 1x20
  - series: quorate_operator_workload_state{namespace="shop",name="deployment-d",kind="Deployment",workload="d",state="RollingOut",pod="a"}
    values: 1x20
  alert_rule_test:
  - {alertname: QuorateWorkloadFailing, eval_time: 20m}
  - {alertname: QuorateChangeStopped, eval_time: 20m}
  - {alertname: QuorateWorkloadAtRisk, eval_time: 20m}
# Failing pods are critical, unless only one scrape sees them. The alert ends with the failure.
- interval: 1m
  input_series:
  - series: quorate_operator_workload_state{namespace="shop",name="deployment-web",kind="Deployment",workload="web",state="Failing",pod="a"}
    values: 1x10 stale
  - series: quorate_operator_workload_state{namespace="shop",name="deployment-web",kind="Deployment",workload="web",state="Stable",pod="a"}
    values: _x11 1x10
  - series: quorate_operator_workload_state{namespace="shop",name="deployment-api",kind="Deployment",workload="api",state="Failing",pod="a"}
    values: _ 1 stale
  alert_rule_test:
  - {alertname: QuorateWorkloadFailing, eval_time: 2m}
  - {alertname: QuorateWorkloadFailing, eval_time: 13m}
  - {alertname: QuorateChangeStopped, eval_time: 4m}
  - alertname: QuorateWorkloadFailing
    eval_time: 4m
    exp_alerts:
    - exp_labels: {severity: critical, namespace: shop, name: deployment-web, kind: Deployment, workload: web, state: Failing}
      exp_annotations: {summary: "Pods are failing: Deployment shop/web"}
# Two replicas make one alert. It goes on through a fail-over, and through a minute without any.
- interval: 1m
  input_series:
  - series: quorate_operator_workload_state{namespace="shop",name="deployment-web",kind="Deployment",workload="web",state="Halted",pod="a"}
    values: 1x5 stale
  - series: quorate_operator_workload_state{namespace="shop",name="deployment-web",kind="Deployment",workload="web",state="Halted",pod="b"}
    values: 1x10 stale
  - series: quorate_operator_workload_state{namespace="shop",name="deployment-web",kind="Deployment",workload="web",state="Halted",pod="c"}
    values: _x12 1x10
  alert_rule_test:
  - alertname: QuorateChangeStopped
    eval_time: 4m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, name: deployment-web, kind: Deployment, workload: web, state: Halted}
      exp_annotations: {summary: "Release halted: Deployment shop/web"}
  - alertname: QuorateChangeStopped
    eval_time: 7m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, name: deployment-web, kind: Deployment, workload: web, state: Halted}
      exp_annotations: {summary: "Release halted: Deployment shop/web"}
  - alertname: QuorateChangeStopped
    eval_time: 11m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, name: deployment-web, kind: Deployment, workload: web, state: Halted}
      exp_annotations: {summary: "Release halted: Deployment shop/web"}
  - alertname: QuorateChangeStopped
    eval_time: 13m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, name: deployment-web, kind: Deployment, workload: web, state: Halted}
      exp_annotations: {summary: "Release halted: Deployment shop/web"}
# A risk must last as long as a config may be not ready.
- interval: 1m
  input_series:
  - series: quorate_operator_workload_state{namespace="shop",name="deployment-a",kind="Deployment",workload="a",state="SecretsDiffer",pod="a"}
    values: 1x20
  - series: quorate_operator_workload_state{namespace="shop",name="deployment-b",kind="Deployment",workload="b",state="Unprotected",pod="a"}
    values: 1x20
  - series: quorate_operator_workload_state{namespace="shop",name="deployment-c",kind="Deployment",workload="c",state="Unknown",pod="a"}
    values: 1x20
  - series: quorate_operator_workload_state{namespace="shop",name="deployment-d",kind="Deployment",workload="d",state="Unknown",pod="a"}
    values: 1x3 stale
  - series: quorate_operator_config_ready{namespace="shop",name="deployment-a",reason="SecretsDiffer"}
    values: "0x20"
  alert_rule_test:
  - {alertname: QuorateWorkloadAtRisk, eval_time: 9m}
  - {alertname: QuorateConfigNotReady, eval_time: 11m}
  - alertname: QuorateWorkloadAtRisk
    eval_time: 11m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, name: deployment-a, kind: Deployment, workload: a, state: SecretsDiffer}
      exp_annotations: {summary: "A Secret differs from that of another workload: Deployment shop/a"}
    - exp_labels: {severity: warning, namespace: shop, name: deployment-b, kind: Deployment, workload: b, state: Unprotected}
      exp_annotations: {summary: "Not protected: Deployment shop/b"}
    - exp_labels: {severity: warning, namespace: shop, name: deployment-c, kind: Deployment, workload: c, state: Unknown}
      exp_annotations: {summary: "State unknown: Deployment shop/c"}
# A halt pages once.
- interval: 1m
  input_series:
  - series: quorate_operator_workload_state{namespace="shop",name="deployment-web",kind="Deployment",workload="web",state="Halted",pod="a"}
    values: 1x40
  - series: quorate_operator_config_ready{namespace="shop",name="deployment-web",reason="PodsFailing"}
    values: "0x40"
  - series: quorate_operator_config_pods{namespace="shop",name="deployment-web",state="unhealthy"}
    values: 1x40
  - series: quorate_operator_config_source_waiting{namespace="shop",name="deployment-web",source="Secret shop/tls"}
    values: 1x40
  alert_rule_test:
  - {alertname: QuorateConfigNotReady, eval_time: 35m}
  - {alertname: QuoratePodsUnhealthy, eval_time: 35m}
  - {alertname: QuorateSourceWaiting, eval_time: 35m}
  - alertname: QuorateChangeStopped
    eval_time: 35m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, name: deployment-web, kind: Deployment, workload: web, state: Halted}
      exp_annotations: {summary: "Release halted: Deployment shop/web"}
# So does a take-back, even if the counter is scraped before the state.
- interval: 1m
  input_series:
  - series: quorate_operator_workload_state{namespace="shop",name="deployment-web",kind="Deployment",workload="web",state="Trying",pod="a"}
    values: 1x5 stale
  - series: quorate_operator_workload_state{namespace="shop",name="deployment-web",kind="Deployment",workload="web",state="TakenBack",pod="a"}
    values: _x6 1x40
  - series: quorate_operator_config_ready{namespace="shop",name="deployment-web",reason="RolloutProgressing"}
    values: 0x5 stale
  - series: quorate_operator_config_ready{namespace="shop",name="deployment-web",reason="RolledBack"}
    values: _x6 0x40
  - series: quorate_operator_rollouts_total{namespace="quorate-system",outcome="rolled_back"}
    values: 0x4 1x40
  - series: quorate_operator_config_source_waiting{namespace="shop",name="deployment-web",source="Secret shop/tls"}
    values: 1x40
  alert_rule_test:
  - {alertname: QuorateRolloutRolledBack, eval_time: 5m}
  - {alertname: QuorateRolloutRolledBack, eval_time: 7m}
  - {alertname: QuorateRolloutRolledBack, eval_time: 19m}
  - {alertname: QuorateRolloutRolledBack, eval_time: 20m}
  - {alertname: QuorateRolloutRolledBack, eval_time: 21m}
  - {alertname: QuorateConfigNotReady, eval_time: 35m}
  - {alertname: QuorateSourceWaiting, eval_time: 35m}
  - alertname: QuorateChangeStopped
    eval_time: 35m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, name: deployment-web, kind: Deployment, workload: web, state: TakenBack}
      exp_annotations: {summary: "Change rolled back: Deployment shop/web"}
# A workload's alert hides neither a second failure nor one in another namespace.
- interval: 1m
  input_series:
  - series: quorate_operator_workload_state{namespace="shop",name="deployment-web",kind="Deployment",workload="web",state="Failing",pod="a"}
    values: 1x40
  - series: quorate_operator_config_pods{namespace="shop",name="deployment-web",state="unhealthy"}
    values: 1x40
  - series: quorate_operator_config_pods{namespace="bank",name="deployment-web",state="unhealthy"}
    values: 1x40
  - series: quorate_operator_workload_state{namespace="shop",name="deployment-api",kind="Deployment",workload="api",state="Held",pod="a"}
    values: 1x40
  - series: quorate_operator_config_pods{namespace="shop",name="deployment-api",state="unhealthy"}
    values: 1x40
  - series: quorate_operator_workload_state{namespace="shop",name="deployment-cart",kind="Deployment",workload="cart",state="Waiting",pod="a"}
    values: 1x40
  - series: quorate_operator_config_ready{namespace="shop",name="deployment-cart",reason="AwaitingArchive"}
    values: "0x40"
  - series: quorate_operator_config_source_waiting{namespace="shop",name="deployment-cart",source="Secret shop/tls"}
    values: 1x40
  alert_rule_test:
  - alertname: QuoratePodsUnhealthy
    eval_time: 35m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: bank, name: deployment-web}
      exp_annotations: {summary: "Pods of config bank/deployment-web crash, are not ready, or fail to reload"}
    - exp_labels: {severity: warning, namespace: shop, name: deployment-api}
      exp_annotations: {summary: "Pods of config shop/deployment-api crash, are not ready, or fail to reload"}
  - alertname: QuorateConfigNotReady
    eval_time: 35m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, name: deployment-cart}
      exp_annotations: {summary: "Config shop/deployment-cart is not ready"}
  - alertname: QuorateSourceWaiting
    eval_time: 35m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, name: deployment-cart, source: Secret shop/tls}
      exp_annotations: {summary: "Config shop/deployment-cart has not published a change of Secret shop/tls"}
# The rollback of a sidecar's config names it, pages once, and lasts until after its correction.
- interval: 1m
  input_series:
  - series: quorate_operator_config_ready{namespace="shop",name="web",reason="Published"}
    values: 1x5 stale _x24 1x20
  - series: quorate_operator_config_ready{namespace="shop",name="web",reason="RolledBack"}
    values: _x6 0x24 stale
  - series: quorate_operator_rollouts_total{namespace="quorate-system",outcome="rolled_back"}
    values: 0x5 1x45
  alert_rule_test:
  - {alertname: QuorateRolloutRolledBack, eval_time: 5m}
  - {alertname: QuorateRolloutRolledBack, eval_time: 47m}
  - {alertname: QuorateConfigNotReady, eval_time: 28m}
  - alertname: QuorateRolloutRolledBack
    eval_time: 8m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, name: web}
      exp_annotations: {summary: "A revision of config shop/web was rolled back"}
  - alertname: QuorateRolloutRolledBack
    eval_time: 28m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, name: web}
      exp_annotations: {summary: "A revision of config shop/web was rolled back"}
# An old rollback does not hide a new one that only the counter has.
- interval: 1m
  input_series:
  - series: quorate_operator_workload_state{namespace="shop",name="deployment-web",kind="Deployment",workload="web",state="TakenBack",pod="a"}
    values: 1x30
  - series: quorate_operator_config_ready{namespace="shop",name="deployment-web",reason="RolledBack"}
    values: "0x30"
  - series: quorate_operator_rollouts_total{namespace="quorate-system",outcome="rolled_back"}
    values: 1x20 2x10
  alert_rule_test:
  - {alertname: QuorateRolloutRolledBack, eval_time: 20m}
  - alertname: QuorateRolloutRolledBack
    eval_time: 23m
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations: {summary: "A revision was rolled back"}
# Changes take more than a second from minute 20 on.
- interval: 1m
  input_series:
  - series: quorate_operator_propagation_seconds_bucket{namespace="quorate-system",le="1.0"}
    values: 0+10x20 200x20
  - series: quorate_operator_propagation_seconds_bucket{namespace="quorate-system",le="5.0"}
    values: 0+10x40
  - series: quorate_operator_propagation_seconds_bucket{namespace="quorate-system",le="+Inf"}
    values: 0+10x40
  alert_rule_test:
  - {alertname: QuoratePropagationSlow, eval_time: 20m}
  - {alertname: QuoratePropagationSlow, eval_time: 28m}
  - alertname: QuoratePropagationSlow
    eval_time: 35m
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations: {summary: "Changes are published slowly (4.96s at the 99th percentile)"}
# A short outage is no alert.
- interval: 1m
  input_series:
  - series: quorate_sidecar_stale{namespace="shop",pod="a",config="web"}
    values: 0 1 1 0 1x5
  alert_rule_test:
  - {alertname: QuorateSidecarStale, eval_time: 2m}
  - {alertname: QuorateSidecarStale, eval_time: 5m}
  - alertname: QuorateSidecarStale
    eval_time: 7m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, pod: a, config: web}
      exp_annotations: {summary: "Pod shop/a may have outdated files of config web"}
# Errors must go on.
- interval: 1m
  input_series:
  - series: quorate_sidecar_errors_total{namespace="shop",pod="a",category="disk"}
    values: 0+1x20
  - series: quorate_sidecar_errors_total{namespace="shop",pod="b",category="disk"}
    values: 0 1x20
  alert_rule_test:
  - {alertname: QuorateSidecarErrors, eval_time: 9m}
  - alertname: QuorateSidecarErrors
    eval_time: 11m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, pod: a, category: disk}
      exp_annotations: {summary: "The sidecar of pod shop/a has errors (disk)"}
# A canary may take an hour.
- interval: 1m
  input_series:
  - series: quorate_sidecar_revision{namespace="shop",pod="a",config="web"}
    values: 2x80
  - series: quorate_sidecar_revision{namespace="shop",pod="b",config="web"}
    values: 1x70 2x10
  alert_rule_test:
  - {alertname: QuorateRevisionsDiffer, eval_time: 59m}
  - {alertname: QuorateRevisionsDiffer, eval_time: 75m}
  - alertname: QuorateRevisionsDiffer
    eval_time: 61m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, config: web}
      exp_annotations: {summary: "The pods of config shop/web have different revisions"}
# One loss is enough.
- interval: 1m
  input_series:
  - series: quorate_sidecar_locks_lost_total{namespace="shop",pod="a"}
    values: 0x5 1x30
  alert_rule_test:
  - {alertname: QuorateLockLost, eval_time: 5m}
  - {alertname: QuorateLockLost, eval_time: 25m}
  - alertname: QuorateLockLost
    eval_time: 7m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, pod: a}
      exp_annotations: {summary: "Pod shop/a lost a lock that it held"}
- interval: 1m
  input_series:
  - series: quorate_operator_locks_untracked{namespace="quorate-system",pod="a"}
    values: 0x5 3x10 0x10
  alert_rule_test:
  - {alertname: QuorateLocksUntracked, eval_time: 8m}
  - {alertname: QuorateLocksUntracked, eval_time: 20m}
  - alertname: QuorateLocksUntracked
    eval_time: 13m
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations: {summary: "A namespace has more locks in use than Quorate's operator can track"}
# Either limit counts. Dead letters do not count towards the length.
- interval: 1m
  input_series:
  - series: quorate_operator_queue_messages{namespace="shop",name="long",state="ready"}
    values: 10x10 70x10
  - series: quorate_operator_queue_messages{namespace="shop",name="long",state="claimed"}
    values: 20x20
  - series: quorate_operator_queue_messages{namespace="shop",name="long",state="dead"}
    values: 99x20
  - series: quorate_operator_queue_max_messages{namespace="shop",name="long"}
    values: 100x20
  - series: quorate_operator_queue_bytes{namespace="shop",name="large"}
    values: 800x10 950x10
  - series: quorate_operator_queue_max_bytes{namespace="shop",name="large"}
    values: 1000x20
  alert_rule_test:
  - {alertname: QuorateQueueAlmostFull, eval_time: 10m}
  - {alertname: QuorateQueueAlmostFull, eval_time: 14m}
  - alertname: QuorateQueueAlmostFull
    eval_time: 17m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, name: long}
      exp_annotations: {summary: "Queue shop/long is 90% full"}
    - exp_labels: {severity: warning, namespace: shop, name: large}
      exp_annotations: {summary: "Queue shop/large is 95% full"}
# The alert ends when they are purged.
- interval: 1m
  input_series:
  - series: quorate_operator_queue_messages{namespace="shop",name="mails",state="dead"}
    values: 0x5 2x10 0x5
  - series: quorate_operator_queue_messages{namespace="shop",name="mails",state="ready"}
    values: 9x25
  alert_rule_test:
  - {alertname: QuorateDeadLetters, eval_time: 5m}
  - {alertname: QuorateDeadLetters, eval_time: 20m}
  - alertname: QuorateDeadLetters
    eval_time: 12m
    exp_alerts:
    - exp_labels: {severity: warning, namespace: shop, name: mails}
      exp_annotations: {summary: "Queue shop/mails has dead letters"}
