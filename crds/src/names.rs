//! Names, labels and annotations that operator, sidecar and kubectl plugin share.

/// Tells those whose CronJob reads a ConfigMap directly how to keep a bad edit from it.
pub const CRON_JOB_RECIPE: &str = "docs/recipes/cron-job.md shows how to protect a CronJob";

/// The annotation in which Helm names the release of an object.
pub const HELM_RELEASE: &str = "meta.helm.sh/release-name";

/// Type of a head's Secret: the files that pods read now.
pub const HEAD_TYPE: &str = "quorate.io/head";
/// Type of a log entry's Secret: one published revision, immutable.
pub const REVISION_TYPE: &str = "quorate.io/revision";

/// Type of a candidate's Secret: proposed content, present while a rollout is active.
pub const CANDIDATE_TYPE: &str = "quorate.io/candidate";

/// Type of the Secrets in which a ClusterQuorum's members exchange content and log entries,
/// immutable.
pub const AGREED_TYPE: &str = "quorate.io/agreed";

/// Type of the Secret with the inputs of some content, immutable. Only configs with a Secret or an
/// independent source have one, and pods cannot read it.
pub const INPUTS_TYPE: &str = "quorate.io/inputs";
/// Value of [`LABEL_KIND`] on that Secret.
pub const KIND_INPUTS: &str = "inputs";

/// Label on everything that is stored for a config: the config's name.
pub const LABEL_CONFIG: &str = "quorate.io/config";
/// Label on a message: the queue's name.
pub const LABEL_QUEUE: &str = "quorate.io/queue";
/// Annotation on a counter or a queue: its own uid. A restored object has another one.
pub const RECORDED_UID: &str = "quorate.io/uid";
/// Annotations on a counter or a queue that has been used. The first says so, and the others keep
/// Helm, Argo CD and Flux from deleting it.
pub const IN_USE: [(&str, &str); 5] = [
    ("quorate.io/used", "true"),
    ("helm.sh/resource-policy", "keep"),
    (
        "argocd.argoproj.io/sync-options",
        "Prune=false,Delete=false",
    ),
    // Otherwise an Application stays out of sync for as long as it leaves the object behind.
    ("argocd.argoproj.io/compare-options", "IgnoreExtraneous"),
    ("kustomize.toolkit.fluxcd.io/prune", "disabled"),
];
/// Argo CD's annotation with the number of the wave in which it applies an object.
pub const SYNC_WAVE: &str = "argocd.argoproj.io/sync-wave";
/// Label with the role of a Secret: [`KIND_HEAD`], [`KIND_CANDIDATE`] or [`KIND_REVISION`].
pub const LABEL_KIND: &str = "quorate.io/kind";
/// Value of [`LABEL_KIND`] on the head.
pub const KIND_HEAD: &str = "head";
/// Value of [`LABEL_KIND`] on the candidate.
pub const KIND_CANDIDATE: &str = "candidate";
/// Value of [`LABEL_KIND`] on log entries.
pub const KIND_REVISION: &str = "revision";

/// Value of [`LABEL_KIND`] on content that a ClusterQuorum agreed on.
pub const KIND_AGREED_CONTENT: &str = "agreed-content";
/// Value of [`LABEL_KIND`] on entries of a ClusterQuorum's log.
pub const KIND_AGREED: &str = "agreed";
/// Data key of an entry of a ClusterQuorum's log.
pub const AGREED_KEY: &str = "entry";

/// Annotation: the revision number, decimal. On a pod that mounts heads as plain volumes: the
/// revision of each head that the operator last announced to kubelet, as `web=7,db=3`.
pub const REVISION: &str = "quorate.io/revision";
/// Annotation: `sha256:…` of the manifest. Equal content has an equal hash.
pub const HASH: &str = "quorate.io/hash";
/// Annotation: a hash of the layers and sources that the content was made from. Another version of
/// the operator may write the same values in another form, and recognizes its content by this hash.
pub const INPUTS: &str = "quorate.io/inputs";
/// Annotation: the hash of the previous revision; absent on the first.
pub const PREVIOUS_HASH: &str = "quorate.io/previous-hash";
/// Annotation: `sha256:…` over the previous chain value, the revision and the hash.
pub const CHAIN: &str = "quorate.io/chain";
/// Annotation: when the revision was decided, RFC 3339 with microseconds, by the operator's clock.
pub const DECIDED_AT: &str = "quorate.io/decided-at";
/// Annotation: the older revision whose content this revision restored; absent otherwise.
pub const RESTORED: &str = "quorate.io/restored";

/// Annotation: the newest earlier revision that is good to roll back to.
pub const LAST_GOOD: &str = "quorate.io/last-good";
/// Annotation of a head with many pods: the seconds over which they spread the reports that they
/// have applied it.
pub const REPORT_WINDOW: &str = "quorate.io/report-window-seconds";
/// Annotation: who made the change behind this revision, from metadata.managedFields.
pub const CHANGED_BY: &str = "quorate.io/changed-by";
/// Annotation: the term of the leader that wrote the object, decimal. The API server rejects a
/// lower one.
pub const FENCING_TOKEN: &str = "quorate.io/fencing-token";
/// Annotation: the Lamport stamp, decimal.
pub const LAMPORT: &str = "quorate.io/lamport";
/// Annotation on the head: the rollout state as JSON ([`crate::RolloutState`]).
pub const ROLLOUT: &str = "quorate.io/rollout";
/// Annotation on the head: what it records of the health of pods, as JSON ([`crate::HealthState`]).
pub const HEALTH_STATE: &str = "quorate.io/health-state";
/// Annotation on the head: the versions that its last writer had read, as JSON ([`crate::Cause`]).
pub const CAUSE: &str = "quorate.io/cause";
/// Annotation on the head: spec.headTemplate.metadata as JSON.
pub const TEMPLATE: &str = "quorate.io/template";
/// Annotation on the head: spec.freshness as JSON.
pub const FRESHNESS: &str = "quorate.io/freshness";
/// Annotation on the candidate: the pods that were ready when it was created.
pub const ELIGIBLE_VOTERS: &str = "quorate.io/eligible-voters";

/// Annotation on a config: "true" pauses its rollout.
pub const PAUSED: &str = "quorate.io/paused";
/// Annotation on a config: the pause step that is over, as `REVISION/STEP`.
pub const RESUME: &str = "quorate.io/resume";
/// Annotation on a config: the revision of the candidate whose remaining steps are skipped.
pub const PROMOTE: &str = "quorate.io/promote";
/// Annotation on a config: the revision of the candidate to publish regardless of what pods report.
pub const FORCE_PROMOTE: &str = "quorate.io/force-promote";
/// Annotation on a config: the revision of the candidate to abort.
pub const ABORT: &str = "quorate.io/abort";
/// Annotation on a config: the revision that was rolled back and whose content is proposed again.
pub const RETRY: &str = "quorate.io/retry";
/// Annotation of a config: the change that may pass its transition rules, as in status.denied.
pub const ALLOW: &str = "quorate.io/allow";
/// Annotation of a config: each new value has its gates tried once, with the answers in
/// status.gateTrial.
pub const TRY_GATES: &str = "quorate.io/try-gates";

/// Value of [`LABEL_KIND`] on the ConfigMaps and Secrets of `spec.outputs`.
pub const KIND_OUTPUT: &str = "output";
/// Annotation on an output: the keys of the labels that the spec gave it, with commas between.
pub const OUTPUT_LABELS: &str = "quorate.io/output-labels";
/// Annotation on a workload: the configs whose changes restart it, with commas between.
pub const RESTART_ON: &str = "quorate.io/restart-on";
/// The start of the annotations that [`pin`] names.
pub const PIN_PREFIX: &str = "quorate.io/revision.";
/// The start of the annotations of a pod template that restart it after a change of a config's
/// `spec.outputs`. Their prefix is not that of the annotations that injection reads.
pub const REMAP_PREFIX: &str = "outputs.quorate.io/";
/// The longest name of a config that fits into the key of a pin.
pub const MAX_PINNED_NAME: usize = 54;

/// Annotation of a workload or its pod template, or label of a namespace: "true" protects the
/// workloads, and "false" exempts one from its namespace's label.
pub const PROTECT: &str = "quorate.io/protect";
/// The value of [`PROTECT`] that also gives each change of the pod template a canary.
pub const PROTECT_RELEASES: &str = "releases";
/// Annotation of a protected workload's pod template. Each value makes a version of the template.
pub const STAMP: &str = "quorate.io/stamp";
/// The stamp of a workload whose pods cannot be created with copies, and so use their sources.
pub const STAMP_ASIDE: &str = "aside";
/// Annotation of a pod that uses copies of its sources: the end of their names.
pub const COPIES: &str = "quorate.io/copies";
/// Its value in a pod that uses its sources, because the API server refused it with copies.
pub const COPIES_REFUSED: &str = "refused";
/// Annotation of a pod that uses rotated Secrets directly: the time of that rotation.
pub const ROTATED_AT: &str = "quorate.io/rotated-at";
/// Annotation of a version's record: the sources that were absent, or had another name.
pub const LAYOUT: &str = "quorate.io/layout";
/// Annotation of a generated config: a digest of the settings that its workload's annotations give.
pub const SETTINGS: &str = "quorate.io/settings";
/// Annotation of a Deployment whose release has failed: a digest of that pod template.
pub const FAILED_TEMPLATE: &str = "quorate.io/failed-template";
/// Annotation of a config: `REVISION/HASH` of a change to take back, although it has passed its
/// bake time.
pub const UNDO: &str = "quorate.io/undo";
/// The field manager of the plugin's commands.
pub const PLUGIN_MANAGER: &str = "quorate-plugin";
/// Annotation of a Deployment with a canary: the fields of its strategy that are lowered meanwhile.
pub const LOWERED: &str = "quorate.io/lowered";
/// Label and scheduling gate of the pods that a halted release keeps from running.
pub const HALTED: &str = "quorate.io/halted";
/// The condition of a protected workload whose pods do not run what was applied.
pub const ACCEPTED_CONDITION: &str = "quorate.io/Accepted";
/// The reason of the conditions `Reconciling` and `Stalled`, by which a protected workload answers
/// Helm.
pub const SIGNAL_REASON: &str = "QuorateTrial";
/// Value of [`LABEL_KIND`] on the copy of a ConfigMap or Secret.
pub const KIND_COPY: &str = "copy";
/// Type of the Secret with the content of one version of a pod template, immutable.
pub const VERSION_TYPE: &str = "quorate.io/version";

/// Annotation on a Lease: the lock's holders and waiters, as JSON.
pub const LOCK: &str = "quorate.io/lock";
/// Annotation on a Lease: the state of one member of a `RedLock`. The member's token is in
/// [`FENCING_TOKEN`].
pub const REDLOCK: &str = "quorate.io/redlock";
/// Label on a Lease: the client that is notified of this version, usually of its grant, or `many`.
pub const LOCK_GRANTED: &str = "quorate.io/granted";
/// Annotation on a Lease: a renewal that a holder of a lock wants to have written, as JSON.
pub const RENEWAL: &str = "quorate.io/renewal";
/// Label on a Lease with [`RENEWAL`]: a hash of the lock's name.
pub const RENEWAL_OF: &str = "quorate.io/renewal-of";
/// Annotation on the Lease of a lock: the uid of the pod that wrote this version.
pub const WRITER: &str = "quorate.io/writer";

/// The form of a name in a reference. Names become part of the operator's URLs, so they must not
/// contain `/` or `?`.
pub const NAME_PATTERN: &str = "^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$";

/// Data key of the manifest.
pub const MANIFEST_KEY: &str = "quorate.manifest.json";
/// Data key of the provenance.
pub const PROVENANCE_KEY: &str = "quorate.provenance.json";

/// The annotation that pins a pod to a revision of a config.
#[must_use]
pub fn pin(config: &str) -> String {
    format!("{PIN_PREFIX}{config}")
}

/// The revision in the value of such an annotation: at most 18 digits, without a leading zero.
#[must_use]
pub fn pinned_revision(value: &str) -> Option<i64> {
    let is_plain = value.len() <= 18 && !value.starts_with(['0', '+', '-']);
    value.parse().ok().filter(|_| is_plain)
}

/// The name of a config's head.
#[must_use]
pub fn head_name(config: &str) -> String {
    format!("{config}.quorate")
}

/// The name of a config's candidate.
#[must_use]
pub fn candidate_name(config: &str) -> String {
    format!("{config}.quorate-next")
}

/// The name of the Role and the RoleBinding that let pods read a config.
#[must_use]
pub fn access_name(config: &str) -> String {
    format!("{config}.quorate")
}

/// The name of a config's log entry.
#[must_use]
pub fn revision_name(config: &str, revision: i64) -> String {
    format!("{config}.quorate-r{revision}")
}

/// The config and the revision of a log entry of this name.
#[must_use]
pub fn parse_revision_name(name: &str) -> Option<(&str, i64)> {
    let (config, revision) = name.rsplit_once(".quorate-r")?;
    Some((config, revision.parse().ok()?))
}

/// The name of the Secret with the content of this hash (`sha256:…`) that a ClusterQuorum agreed
/// on.
#[must_use]
pub fn agreed_content_name(config: &str, hash: &str) -> String {
    let digits = hash.rsplit(':').next().unwrap_or_default();
    format!("{config}.quorate-c{}", digits.get(..32).unwrap_or(digits))
}

/// The name of the Secret with the inputs of the content with this hash.
#[must_use]
pub fn inputs_name(config: &str, hash: &str) -> String {
    let digits = hash.rsplit(':').next().unwrap_or_default();
    format!("{config}.quorate-i{}", digits.get(..32).unwrap_or(digits))
}

/// The config whose inputs a Secret of this name would hold.
#[must_use]
pub fn parse_inputs_name(name: &str) -> Option<&str> {
    let (config, digits) = name.rsplit_once(".quorate-i")?;
    (digits.len() == 32 && digits.bytes().all(|digit| digit.is_ascii_hexdigit())).then_some(config)
}

/// The name of the Secret with an entry of a ClusterQuorum's log.
#[must_use]
pub fn agreed_name(config: &str, revision: i64) -> String {
    format!("{config}.quorate-a{revision}")
}

/// The name of the register in which a ClusterQuorum decides on a config.
#[must_use]
pub fn config_register(config: &str) -> String {
    format!("config.{config}")
}

/// The name of the register that lists which registers of a ClusterQuorum exist. Registers of
/// configs have a list of their own, since writing it requires the verb `decide` (chart:
/// `policies.heads`).
#[must_use]
pub fn registry(cluster_quorum: &str, register: &str) -> String {
    let prefix = if register.starts_with("config.") {
        CONFIG_REGISTRY
    } else {
        REGISTRY
    };
    format!("{prefix}{cluster_quorum}")
}

/// Whether a register of this name is such a list.
#[must_use]
pub fn is_registry(register: &str) -> bool {
    registry_owner(register).is_some()
}

/// The ClusterQuorum whose list has this name.
#[must_use]
pub fn registry_owner(register: &str) -> Option<&str> {
    register
        .strip_prefix(REGISTRY)
        .or_else(|| register.strip_prefix(CONFIG_REGISTRY))
}

const REGISTRY: &str = "registry.";
const CONFIG_REGISTRY: &str = "config-registry.";

/// The name of the register of a counter in a ClusterQuorum.
#[must_use]
pub fn counter_register(counter: &str) -> String {
    format!("counter.{counter}")
}

/// The name of the register of a lock in a ClusterQuorum.
#[must_use]
pub fn lock_register(lock: &str) -> String {
    format!("lock.{lock}")
}

/// The wave that a value of [`SYNC_WAVE`] stands for.
#[must_use]
pub fn sync_wave(annotation: Option<&str>) -> i32 {
    annotation
        .and_then(|text| text.trim().parse().ok())
        .unwrap_or_default()
}
