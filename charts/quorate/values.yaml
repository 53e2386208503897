# All values of the chart with their defaults. values.schema.json rejects misspelt names.

global:
  # Registry for all images, such as a mirror. Overrides the registry of each image. Without any
  # registry or digest, the images quorate/… must be on the nodes already. They are never pulled,
  # whatever pullPolicy says, because that name on Docker Hub is not the project's.
  imageRegistry: ""

# Replaces the chart's name in the names of objects.
nameOverride: ""
# Replaces release and chart name in the names of objects.
fullnameOverride: ""
# Labels and annotations on every object.
commonLabels: {}
commonAnnotations: {}

crds:
  # Makes the CustomResourceDefinitions part of the release. Only one release in a cluster may have
  # them.
  install: true
  # Keeps the CRDs when the release is uninstalled. Deleting them deletes all configs, counters and
  # queues, and new pods find no files.
  keep: true

# The operator's Deployment: from here to extraVolumeMounts.
# One replica is the leader, which is the only one that writes. The others are standbys.
replicaCount: 2

image:
  registry: ""
  repository: quorate/quorate-operator
  # The chart's appVersion by default.
  tag: ""
  # sha256:…. Wins over the tag.
  digest: ""
  pullPolicy: IfNotPresent

# Secrets of type kubernetes.io/dockerconfigjson in the release's namespace: [{name: registry}].
imagePullSecrets: []

# These defaults fit 1,000 small configs (docs/guides/sizing.md). Up to 8 MiB of the memory
# cache contents. Half of the limit is room for operator.resolver. There is no CPU limit, since
# throttling delays changes.
resources:
  requests: {cpu: 50m, memory: 64Mi}
  limits: {memory: 512Mi}

# Complies with Pod Security's "restricted". To let the cluster choose the user (OpenShift), set
# runAsUser and runAsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

podDisruptionBudget:
  enabled: true
  # Keeps one replica of two. While no replica runs, pods keep their files.
  maxUnavailable: 1

# Gives the operator's requests another priority level of the API server than those of sidecars,
# which have workload-low. For thousands of pods.
flowSchema:
  enabled: false
  priorityLevel: workload-high

# Runs the operator in the network of its nodes, for API servers that cannot reach the addresses of
# pods, as on EKS with an overlay network. Each replica needs its own node, Pod Security must allow
# it, and networkPolicy has no effect. Nodes already use the default ports, so
# injection.webhook.port 10250 becomes 10271, and metrics.port 8080 becomes 10272.
hostNetwork: false

podAnnotations: {}
podLabels: {}
priorityClassName: ""
nodeSelector: {kubernetes.io/os: linux}
tolerations: []
# Replicas are spread by topologySpreadConstraints already.
affinity: {}
# A constraint without a labelSelector gets the operator's.
topologySpreadConstraints:
- {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway}

# Additional arguments, environment variables, volumes and mounts, as in the spec of a pod.
extraArgs: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

operator:
  # Namespaces to serve, such as [shop, infra]. The operator has rights only in these. All by
  # default.
  namespaces: []
  # The worker processes that parse, validate and render configs: docs/reference/limits.md.
  resolver:
    workers: 2
    # CPU time and memory for one config. All workers together get at most half of
    # resources.limits.memory.
    cpuSeconds: 2
    memoryMiB: 128
  leaderElection:
    # Lease duration: how long standbys wait before they replace an unreachable leader. A leader
    # that shuts down is replaced at once.
    leaseDuration: 15s
  # Allowed destinations of gates and of the members of ClusterQuorums: host names, "*.DOMAIN", IP
  # addresses, CIDRs, or "*". Loopback, link-local and cloud metadata addresses are only allowed by
  # an address or CIDR within their range.
  allowedDestinations: ["*"]
  # Shows the value of each Prometheus gate in the config's status and events.
  revealGateValues: false
  trustedCA:
    # ConfigMap in the release's namespace with CA certificates (PEM) for the https addresses of
    # gates, in addition to the public CAs and the cluster's own. The operator reads it when it
    # starts. None by default.
    configMap: ""
    key: ca.crt
  log:
    # text or json.
    format: text
    # As in RUST_LOG. Keep kube_client off: at warn, it logs responses that it cannot parse,
    # which may contain Secrets.
    level: info,kube_client=off

# The sidecar of injected pods, and the pod of `helm test`.
sidecar:
  image:
    registry: ""
    repository: quorate/quorate-sidecar
    # The chart's appVersion by default.
    tag: ""
    # sha256:…. Wins over the tag.
    digest: ""
    pullPolicy: IfNotPresent
  # Only CPU and memory. A pod overrides them by annotations such as quorate.io/memory-limit. A
  # sidecar needs 10 MiB of resident memory (measured by make bench). The files also count towards
  # the memory limit, with up to three sets for each config.
  resources:
    requests: {cpu: 5m, memory: 16Mi}
    limits: {memory: 64Mi}

serviceAccount:
  # Creates the operator's service account. If false, the account in `name` must exist.
  create: true
  # The operator's name by default.
  name: ""
  annotations: {}

rbac:
  # Creates the operator's roles: in operator.namespaces, or for the cluster.
  create: true
  # Lets the operator manage Roles for the accounts in spec.access. Without it, grant the rights of
  # pods yourself.
  podAccess: true
  # Adds rights on Quorate's resources to the roles view, edit and admin.
  aggregate: true
  # Creates ClusterRoles for locks, counters and queues, to bind to the service accounts of
  # applications.
  applicationRoles: true

# Locks, counters and queues: docs/coordination/README.md.
coordination:
  # Creates the roles for locks, counters and queues, and lets the operator clean up queues and
  # release the locks of ended pods.
  enabled: true
  # Adds their rights to the roles edit and admin.
  aggregateToEdit: false

clusterQuorums:
  # Creates the rights, roles and policies for what spans several clusters:
  # docs/coordination/multi-cluster.md.
  enabled: true

networkPolicy:
  # Restricts incoming traffic to metrics, probes and the webhook.
  enabled: true
  # Clients that may read metrics, as NetworkPolicyPeers. None by default. For example:
  # [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
  metricsFrom: []
  # Addresses from which API servers call the injection webhook, as NetworkPolicyPeers. All by
  # default, since they differ between clusters.
  webhookFrom: []
  egress:
    # Also restricts outgoing traffic. Off by default, since ports and addresses of API servers
    # differ. See also operator.allowedDestinations.
    enabled: false
    # Ports of the API server's endpoints.
    apiServerPorts: [443, 6443]
    # Addresses of the API server, as NetworkPolicyPeers such as [{ipBlock: {cidr: 10.0.0.1/32}}].
    # All by default.
    apiServerTo: []
    # Destinations of gates, as NetworkPolicyEgressRules. Host names also need a rule for DNS.
    extra: []

metrics:
  # Port of the operator's metrics and probes.
  port: 8080
  # ServiceMonitor, PodMonitor and PrometheusRule need the Prometheus operator.
  serviceMonitor:
    # Scrapes the operator. Name Prometheus in networkPolicy.metricsFrom.
    enabled: false
    labels: {}
    interval: 30s
  podMonitor:
    # Scrapes the sidecars of injected pods, in operator.namespaces or everywhere.
    enabled: false
    labels: {}
    interval: 30s
    # Name of the sidecars' port.
    port: quorate
    # Pods to scrape. Injection gives each pod this label.
    selector:
      matchLabels: {quorate.io/inject: "true"}
  prometheusRule:
    # Alerts. docs/operations.md explains each.
    enabled: false
    labels: {}
    # Labels on every alert.
    alertLabels: {}
    # Page that alerts link to (runbook_url). It has a section for each alert.
    runbookURL: https://github.com/quorate/quorate/blob/main/docs/operations.md
    # An alert fires if the time from a change to its published Secret exceeds this (99th
    # percentile): 1s, or a fraction such as 0.5s.
    propagationAbove: 1s
    # An alert fires if a config is not ready for this long, unless a rollout or a pause is the
    # reason. The same time holds for a protected workload that is at risk.
    notReadyFor: 10m
    # An alert fires if the pods of a config have different revisions for this long. Set it longer
    # than your canaries take.
    revisionsDifferFor: 1h
  dashboard:
    # ConfigMap with the dashboard, which Grafana's sidecar finds by its label.
    enabled: false
    labels: {grafana_dashboard: "1"}
    annotations: {}

# Injects sidecars into pods with the annotation quorate.io/config or quorate.io/api:
# docs/config/injection.md.
injection:
  # policy: a MutatingAdmissionPolicy in the API server (Kubernetes 1.36). webhook: the operator's
  # replicas. auto: the policy if the cluster serves that kind, else the webhook. none: only
  # `kubectl quorate inject`.
  mode: auto
  # The oldest Kubernetes version that a node has or will have, in quotes. From "1.35" on, pods
  # start over a second sooner, but those of a restart no longer wait for its first canary step.
  minNodeVersion: ""
  webhook:
    # Port on which API servers call the operator's pods. Firewalls usually let them reach this one,
    # which is kubelet's too. Choose another where a pod shares kubelet's address (EKS Fargate).
    port: 10250
    # How long an API server waits for the operator before it rejects a pod.
    timeoutSeconds: 10
  # Address of the probes and metrics of sidecars and operator, and of the webhook. Use "[::]" if
  # pods have no IPv4 address.
  listen: 0.0.0.0
  log:
    # text or json.
    format: text
  # A pod overrides them by annotations such as quorate.io/path and quorate.io/volume-size.
  defaults:
    # Folder that has a folder for each config.
    path: /etc/quorate
    # first: the sidecar starts before the other init containers, which can then read the files.
    # last: it starts after them.
    order: first
    # How containers wait for their files. hook starts them sooner than probe, and needs Kubernetes
    # 1.35 on all nodes. auto chooses hook where that is known to be safe: see minNodeVersion.
    startup: auto
    # Port for probes and metrics. An application in the same pod must not use it.
    port: 8281
    # The sidecar's UID, and the group of the files in pods without an fsGroup. "" leaves each to
    # the platform. Injection does so by itself on OpenShift.
    user: 65532
    group: 65532
    # How containers join that group. fsGroup also changes the pod's other volumes. It is never the
    # default of a pod with a replaced volume or without a config.
    groupAs: supplementalGroups
    # Size limit of the volume with the files, which is in memory.
    volumeSize: 32Mi

# ValidatingAdmissionPolicies, by which the API server rejects requests: docs/reference/security.md.
policies:
  # Members of these groups may repair what the policies protect. The groups need no permanent
  # members: administrators impersonate one for a single command (kubectl --as ME --as-group
  # quorate:recovery …).
  recoveryGroups: ["quorate:recovery"]
  # Namespaces whose workloads, Secrets and Leases the policies do not look at, such as
  # [kube-system]. Configs would be unprotected there, so none can be created.
  excludedNamespaces: []
  operator:
    # The operator may write only Quorate's own Secrets, Roles, RoleBindings and Leases. Without
    # this, its account can get a token of every service account in the namespaces that it serves.
    enabled: true
  replicaIdentity:
    # Only the pod itself may write its ConfigReplicas, which contain its votes.
    enabled: true
    # User names that may write any ConfigReplica.
    exemptUsers: []
  heads:
    # Only the operator may write and delete published Secrets, candidates and history entries.
    # The verb `erase` on configs allows deleting history entries too, for `kubectl quorate erase`.
    enabled: true
    # User names that may do so too, such as that of a backup tool.
    exemptUsers: []
  references:
    # Writing a config requires `get` on every Secret it references; sharing it with accounts or
    # namespaces requires `get` on its published Secret. Commands on the config of a protected
    # workload require `patch` on that workload.
    enabled: true
    # User names without this requirement. Everybody who can make them write a config can read every
    # Secret.
    exemptUsers: []
  pauses:
    # Resuming, skipping or changing the steps or the selector of a config with a pause step requires
    # the verb `resume` on that config.
    enabled: true
  fencing:
    # The annotation quorate.io/fencing-token can neither decrease nor be removed.
    enabled: true
    # Kinds that this policy applies to. It evaluates every update of them.
    resources:
    - {apiGroups: [""], apiVersions: ["*"], resources: [secrets]}
    - {apiGroups: [quorate.io], apiVersions: ["*"], resources: ["*"]}
  locks:
    # A Lease that is held as a lock cannot be deleted. Otherwise two clients could hold the lock.
    # Nor can the Lease of a RedLock, which stores its last fencing token.
    enabled: true
  writers:
    # The annotation quorate.io/writer of a lock and status.lastWrite.uid of a counter must name the
    # pod that writes, or be absent.
    enabled: true
  volumeRefresh:
    # The operator may change only the annotation quorate.io/revision of pods. Applies only with
    # volumeRefresh.enabled.
    enabled: true

# A webhook that hears of each rollback, held change and recovery: docs/operations.md. Slack,
# Mattermost, Discord, Google Chat and the workflows of Teams show its text.
notifications:
  # Its address, which operator.allowedDestinations must allow.
  url: ""
  # An HTTP proxy for notifications alone, such as http://proxy.example.com:3128.
  proxy: ""
  # A Secret in the release's namespace with the address, in place of url. The operator reads it when
  # it starts.
  secretRef:
    name: ""
    key: url
    # The key with the address of a proxy that needs a password, in place of proxy.
    proxyKey: ""

volumeRefresh:
  # Annotates selected pods without a sidecar after each publication, so that kubelet updates their
  # volumes at once: docs/config/plain-volumes.md. Gives the operator the right to patch pods.
  enabled: false

outputs:
  # Allows spec.outputs: docs/config/workloads.md. Gives the operator the right to write ConfigMaps and
  # ordinary Secrets that a config owns.
  enabled: false

# Lets the configs of a namespace select the ConfigMaps with a label in all served namespaces, such
# as {namespace: monitoring, label: grafana_dashboard}: docs/config/files-from.md. Everybody who may
# label a ConfigMap can then send files to the pods of these configs.
collectors: []

protection:
  # Protects the workloads that have the annotation quorate.io/protect: docs/config/protect.md. Gives
  # the operator the rights of workloads.enabled, and those to copy their ConfigMaps and Secrets and to
  # create their configs. Adds webhooks that fail open.
  #
  # Without a value, it is on in a new release that has policies.operator, and an upgrade keeps its
  # state. Argo CD and `helm template` cannot see that state, and always render a new release. The
  # value false turns it off, and ends all halts: docs/start/leave.md.
  enabled: null

workloads:
  # Restarts workloads, and keeps the revisions that they pin: docs/config/workloads.md. Gives the operator
  # the right to read workloads and the logs of pods, to change the pins of pod templates, and to delete
  # the stuck pod of a StatefulSet.
  enabled: false
  # Add Rollout if Argo Rollouts is installed.
  kinds: [Deployment, StatefulSet, DaemonSet]
