# What this checkout breaks on purpose since the latest release, and new rules that break nothing.
# docs/development/compatibility.md explains both lists.
breaks:
- step: to each config whose changes must reach all pods
  findings: ['crd DistributedConfig/v1alpha1 spec rollout strategy: default is now "Canary"']
- step: where a change must stay although pods fail with it
  findings: ["* output `lint -f objects.yaml` warnings *: is gone"]
- step: In scripts that call the plugin
  findings:
  - "command kubectl-quorate completions: is gone"
  - "command kubectl-quorate members: is gone"
  - "command kubectl-quorate lock run --cluster-set: is gone"
- step: In scripts that read the plugin's JSON
  findings:
  - "key asInSet: is gone"
  - "key asked: is gone"
  - "key item: is gone"
  - "key items: is gone"
  - "key refused: is gone"
  - "key runs: is gone"
  - "a42cdbb0 output `queue *` item: is gone"
  - "a42cdbb0 output `queue *` items: is gone"
  - "a42cdbb0 output `queue *` messages * item: is gone"
  - "a42cdbb0 output `clusterquorum *` registers * asInSet: is gone"
  - "a42cdbb0 output `*` refused: is gone"
  - "a42cdbb0 output `status *` replicas * runs: is gone"
  - "a42cdbb0 output `status*` *candidate asked: is gone"
- step: In programs that call the local API
  findings:
  - "api * /v1/queues/* item: is gone"
  - "api * /v1/queues/*: lost required item"
- step: Check the operator's Helm values
  findings:
  - "command quorate-operator --leader-elect-seconds: is gone"
  - "command quorate-operator --nudge-pods: is gone"
- step: If your manifests contain the sidecar's container
  findings: ["command quorate-sidecar --hook-seconds: is gone"]
- step: Remove the flag `--canary`
  findings: ["command * adopt --canary: is gone"]
- step: Look for pods that have the annotation
  findings: ["annotation quorate.io/injection: is gone"]
- step: In your own alerts and dashboards
  findings:
  - "metric operator leads: is gone"
  - "metric operator locks_passed_on: is gone"
  - "metric operator nudges: is gone"
  - "metric sidecar publications: is gone"
  - "series quorate_operator_leads: is gone"
  - "series quorate_operator_locks_passed_on_total: is gone"
  - "series quorate_operator_nudges_total: is gone"
  - "series quorate_sidecar_publications_total: is gone"
- step: into the manifest of each queue that must give up
  findings: ["crd DistributedQueue/v1alpha1 spec maxAttempts: lost default"]
- step: Replace `new QuorateLockProvider(client)`
  findings:
  - "java io.quorate.client.QuorateLockProvider new(io.quorate.client.QuorateClient): is gone"
- step: Move programs that use a client to
  findings: ["java: now min Java 25"]
  pages: [{page: docs/examples/tutorial/service.yaml, old: "python:3.13", new: "python:3.15"}]
harmless: []
