//! `status`: the state of configs and their rollouts.

mod show;

use jiff::Timestamp;
use kube::{ResourceExt, api::ListParams};
use quorate_crds::{
    ConfigReplica, DistributedConfig, Phase, ReplicaState, RolledBack, WorkloadState, names,
};
use serde::Serialize;

use crate::{
    account::{
        self, tables,
        view::{StatusView, describe_rollout},
    },
    cluster::{Cluster, list_readable},
    delivery::DeliveryView,
    exit::{Exit, Result},
    format::{Cell, Style, Tone, age, count, printable, short_hash, table},
    listing::Listing,
    options,
    outcome::ConfigOutcome,
    printer::{Printer, note},
    rejected::RejectedChange,
    revision_store::{self, HeadAnnotations},
};

/// The maximum number of pods in the table.
const MAX_LISTED_PODS: usize = 50;

/// The report of one pod.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PodStatus {
    /// Name of the pod.
    pub pod: String,
    /// Node of the pod.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The revision whose files the pod reads.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub running_revision: Option<i64>,
    /// The state of `revision` in the pod.
    pub state: ReplicaState,
    /// The revision that `state` is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<i64>,
    /// The reason for the state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// Start of the state, by the clock of the pod.
    pub since: Timestamp,
}

/// The state of one config in detail.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct StatusDetail {
    /// The state as listed.
    #[serde(flatten)]
    pub status: StatusView,
    /// All conditions of the config.
    pub conditions: Vec<k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition>,
    /// The revision that was rolled back last.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rolled_back: Option<RolledBack>,
    /// Its difference from the published content, and the log of a pod that failed with it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rejected_change: Option<RejectedChange>,
    /// What is valid, but probably not meant.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The reports of the pods, rejections first.
    pub replicas: Vec<PodStatus>,
    /// Outputs, restarts, pins and live sources.
    #[serde(flatten)]
    pub delivery: DeliveryView,
}

impl StatusDetail {
    /// Combines a config, the annotations of its head, and the reports of its pods.
    #[must_use]
    pub fn of(
        config: &DistributedConfig,
        head: &HeadAnnotations,
        replicas: &[ConfigReplica],
    ) -> Self {
        let mut pods: Vec<PodStatus> = replicas
            .iter()
            .map(|replica| pod_status(&replica.spec))
            .collect();
        pods.sort_by(|a, b| {
            (attention_order(a.state), &a.pod).cmp(&(attention_order(b.state), &b.pod))
        });
        Self {
            status: StatusView::of(config),
            conditions: config.status.clone().unwrap_or_default().conditions,
            rolled_back: head.rollout_state.rolled_back.clone(),
            rejected_change: None,
            warnings: config
                .status
                .iter()
                .flat_map(|status| status.warnings.clone())
                .collect(),
            replicas: pods,
            delivery: DeliveryView::of(config),
        }
    }
}

fn pod_status(spec: &quorate_crds::ConfigReplicaSpec) -> PodStatus {
    PodStatus {
        pod: spec.pod.clone(),
        node: spec.node.clone(),
        running_revision: spec.running_revision,
        state: spec.state,
        revision: spec.revision,
        message: spec.message.clone().or_else(|| spec.reload_error.clone()),
        since: spec.since.0,
    }
}

/// The sort key of a state: those that need attention come first.
const fn attention_order(state: ReplicaState) -> u8 {
    match state {
        ReplicaState::Rejected => 0,
        ReplicaState::Stale => 1,
        ReplicaState::Orphaned | ReplicaState::Unknown => 2,
        ReplicaState::Staged => 3,
        ReplicaState::Applied => 4,
    }
}

/// The document for scripts.
#[derive(Serialize)]
struct List<'a> {
    configs: &'a [StatusView],
}

/// Runs the command.
///
/// # Errors
/// Fails when the config does not exist, or the API server fails.
pub async fn run(cluster: &Cluster, printer: Printer, options: &options::StatusArgs) -> Result {
    if options.list.watch {
        return watch(cluster, printer, options).await;
    }
    let exit = if let Some(name) = &options.name {
        Box::pin(show::show(cluster, printer, cluster.config(name).await?)).await?
    } else {
        list(cluster, printer, &options.list).await?
    };
    Ok(if options.exit_code { exit } else { Exit::Ok })
}

/// `wants_last_log` adds the log of a protected workload's last failed pod, however old.
pub(crate) async fn read_detail(
    cluster: &Cluster,
    config: &DistributedConfig,
    wants_last_log: bool,
) -> StatusDetail {
    let name = &config.name_any();
    let mut detail = StatusDetail::of(
        config,
        &head_annotations(cluster, name).await,
        &replicas(cluster, name).await,
    );
    if let Some(rollback) = &detail.rolled_back {
        let change = Box::pin(RejectedChange::read(cluster, config, rollback)).await;
        for text in &change.notes {
            note(text);
        }
        detail.rejected_change = Some(change);
    } else if wants_last_log && config.spec.workload.is_some() {
        detail.rejected_change = Some(Box::pin(RejectedChange::last_log(cluster, config)).await);
    }
    detail
}

async fn watch(cluster: &Cluster, printer: Printer, options: &options::StatusArgs) -> Result {
    if let Some(name) = &options.name {
        cluster.config(name).await?;
    }
    let listing = Listing::of(cluster, &options.list, options.name.as_deref());
    let text = |style, rows: &[StatusView]| list_text(style, rows, options.list.all_namespaces);
    listing
        .watch(printer, |config| Some(StatusView::of(config)), text)
        .await
}

async fn list(cluster: &Cluster, printer: Printer, options: &options::ListArgs) -> Result {
    let namespaces = options.all_namespaces;
    let listed = Listing::of(cluster, options, None)
        .list(|config| Some(StatusView::of(config)))
        .await?;
    let statuses = listed.readable;
    let subjects = statuses.iter().filter_map(|status| status.subject.as_ref());
    let served: Vec<_> = subjects.map(|subject| subject.namespace.as_str()).collect();
    let absence = account::freshness::warn_of_stopped_operator(cluster, &served).await;
    if statuses.is_empty() && !listed.has_unreadable {
        let scope = if namespaces {
            "any namespace"
        } else {
            &format!("namespace {}", cluster.namespace)
        };
        let such = options.selector.as_ref().map_or("", |_| "such ");
        note(&format!(
            "there is no {such}protected workload or DistributedConfig in {scope}"
        ));
    }
    printer.print(&List { configs: &statuses }, |style| {
        let (told, plain): (Vec<_>, Vec<_>) = statuses
            .iter()
            .cloned()
            .partition(|status| status.subject.is_some());
        let (workloads, configs): (Vec<_>, Vec<_>) = told
            .into_iter()
            .partition(|status| status.workload.is_some());
        let mut tables = vec![
            tables::subjects(style, &workloads, namespaces, Timestamp::now()),
            tables::subjects(style, &configs, namespaces, Timestamp::now()),
            list_text(style, &plain, namespaces),
        ];
        tables.retain(|table| !table.is_empty());
        tables.join("\n")
    })?;
    // The operator cannot read such a config either.
    let unreadable = listed.has_unreadable.then_some(ConfigOutcome::Failed);
    let unwatched = absence.map(|_| ConfigOutcome::InProgress);
    let outcomes = statuses.iter().map(|status| status.outcome);
    Ok(ConfigOutcome::worst_exit(
        outcomes.chain(unreadable).chain(unwatched),
    ))
}

/// Reads the annotations of the head. Without permission they stay empty, and a note says so.
pub async fn head_annotations(cluster: &Cluster, name: &str) -> HeadAnnotations {
    match revision_store::head_annotations(cluster, name).await {
        Ok(head) => head.unwrap_or_default(),
        Err(error) => {
            note(&format!("rolled back revisions are not shown: {error}"));
            HeadAnnotations::default()
        }
    }
}

/// Lists the reports of a config's pods. Without permission the list is empty, and a note says so.
pub(crate) async fn replicas(cluster: &Cluster, name: &str) -> Vec<ConfigReplica> {
    let of_config = ListParams::default().labels(&format!("{}={name}", names::LABEL_CONFIG));
    let replicas = cluster.replicas();
    match list_readable(&replicas, &of_config).await {
        Ok(listed) => listed,
        Err(error) => {
            note(&format!("pods are not shown: {error}"));
            Vec::new()
        }
    }
}

/// The rows of `status --watch`, and of configs whose operator writes no account.
fn list_text(style: Style, statuses: &[StatusView], namespaces: bool) -> String {
    if statuses.is_empty() {
        return String::new();
    }
    let number = |n: Option<i64>| n.map_or_default(|n| n.to_string());
    let rows: Vec<Vec<Cell>> = statuses
        .iter()
        .map(|status| {
            let namespace = namespaces.then(|| Cell::from(&status.namespace));
            let waiting = status
                .candidate
                .as_ref()
                .map(|c| format!("{}: {}", describe_rollout(c), c.message));
            let told = (status.subject.as_ref())
                .filter(|subject| subject.account.state != WorkloadState::Stable);
            let message = told
                .map(|_| status.message.clone())
                .or(waiting)
                .or_else(|| {
                    let is_ready = status.outcome == ConfigOutcome::Ready
                        || status.observed && status.ready == "True";
                    (!is_ready).then(|| status.message.clone())
                });
            let rest = [
                Cell::from(&status.name),
                Cell::toned(&status.ready, status.tone()),
                number(status.revision).into(),
                status
                    .pods
                    .as_ref()
                    .map_or_default(|pods| pods.summary.clone())
                    .into(),
                match &status.subject {
                    Some(subject) => Cell::toned(subject.account.state.to_string(), subject.tone()),
                    None => Cell::toned(status.phase(), status.tone()),
                },
                message.unwrap_or_else(|| status.unmet.join("; ")).into(),
                (&status.reason).into(),
                status.hash.as_deref().unwrap_or_default().into(),
            ];
            namespace.into_iter().chain(rest).collect()
        })
        .collect();
    let head = [
        "NAMESPACE",
        "NAME",
        "READY",
        "REVISION",
        "APPLIED",
        "PHASE",
        "MESSAGE",
        "REASON",
        "HASH",
    ];
    table(
        style,
        style.columns(&head[usize::from(!namespaces)..], 2),
        &rows,
    )
}

/// Describes the last rollback: `Rolled back: revision 42 (0123456789ab), 3m ago: …`.
#[must_use]
pub fn describe_rollback(style: Style, rolled_back: &RolledBack, now: Timestamp) -> String {
    format!(
        "{} revision {} ({}), {} ago: {}",
        style.paint(Tone::Bad, "Rolled back:"),
        rolled_back.revision,
        printable(short_hash(&rolled_back.hash)),
        age(rolled_back.at, now),
        printable(&rolled_back.reason)
    )
}

/// What the account leaves out: the revision, the conditions, and the tables.
#[must_use]
pub fn detail_text(style: Style, detail: &StatusDetail, now: Timestamp) -> String {
    let status = &detail.status;
    let published = status
        .revision
        .zip(status.hash.as_deref())
        .map(|(revision, hash)| {
            let (name, hash) = (printable(&status.name), printable(short_hash(hash)));
            format!("\nRevision {revision} ({hash}) of dcfg/{name} is published.\n")
        });
    let mut text = published.unwrap_or_default();
    // The message of a protected workload has said that, in the words of its sources.
    let is_told = status.workload.is_some() && status.phase == Some(Phase::RolledBack);
    if let Some(rolled_back) = detail.rolled_back.as_ref().filter(|_| !is_told) {
        text += &format!("\n{}\n", describe_rollback(style, rolled_back, now));
    }
    text.extend((detail.rejected_change.as_ref()).map(|change| change.text(style)));
    if !detail.conditions.is_empty() {
        let rows: Vec<Vec<Cell>> = detail
            .conditions
            .iter()
            .map(|c| {
                let since = age(c.last_transition_time.0, now);
                // The screen has the message of `Ready`.
                let message = if c.message == status.message {
                    ""
                } else {
                    &c.message
                };
                vec![
                    (&c.type_).into(),
                    (&c.status).into(),
                    (&c.reason).into(),
                    since.into(),
                    message.into(),
                ]
            })
            .collect();
        text += &format!(
            "\n{}",
            table(
                style,
                &["CONDITION", "STATUS", "REASON", "SINCE", "MESSAGE"],
                &rows
            )
        );
    }
    text += &detail.delivery.text(style, now);
    if !detail.replicas.is_empty() {
        text += &format!("\n{}", pods_text(style, &detail.replicas, now));
    }
    text
}

fn pods_text(style: Style, pods: &[PodStatus], now: Timestamp) -> String {
    let number = |n: Option<i64>| n.map_or_default(|n| n.to_string());
    let rows: Vec<Vec<Cell>> = pods
        .iter()
        .take(if style.wide {
            pods.len()
        } else {
            MAX_LISTED_PODS
        })
        .map(|pod| {
            let tone = match pod.state {
                ReplicaState::Applied => Tone::Good,
                ReplicaState::Staged | ReplicaState::Unknown => Tone::Busy,
                ReplicaState::Rejected | ReplicaState::Stale | ReplicaState::Orphaned => Tone::Bad,
            };
            vec![
                (&pod.pod).into(),
                pod.node.as_deref().unwrap_or_default().into(),
                number(pod.running_revision).into(),
                Cell::toned(format!("{:?}", pod.state), tone),
                number(pod.revision).into(),
                age(pod.since, now).into(),
                pod.message.as_deref().unwrap_or_default().into(),
            ]
        })
        .collect();
    let mut text = table(
        style,
        &[
            "POD", "NODE", "RUNNING", "STATE", "REVISION", "SINCE", "MESSAGE",
        ],
        &rows,
    );
    if pods.len() > rows.len() {
        text += &format!(
            "and {} (-o json lists all)\n",
            count(pods.len() - MAX_LISTED_PODS, "more pod", "more pods")
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pause::PauseState;
    use crate::testing::{PLAIN, at, candidate, config, config_with, replica};
    use quorate_crds::{Rollout, RolloutState, Strategy};

    fn head_with_rollback() -> HeadAnnotations {
        let rolled_back = RolledBack {
            revision: 4,
            hash: "sha256:dddddddddddddddd".into(),
            inputs: None,
            reason: "1 of 10 pods rejected it".into(),
            at: at(90),
        };
        HeadAnnotations {
            rollout_state: RolloutState {
                rolled_back: Some(rolled_back),
                ..RolloutState::default()
            },
            last_good_revision: Some(3),
        }
    }

    #[test]
    fn the_list_has_a_row_for_each_config() {
        let rolling = config_with(&|c| {
            c.metadata.name = Some("cart".into());
            let status = c.status.as_mut().unwrap();
            status.candidate = Some(candidate());
            status.phase = Some(Phase::Progressing);
        });
        let fresh = config_with(&|c| {
            c.metadata.name = Some("new".into());
            c.status = None;
        });
        let statuses: Vec<StatusView> = [config(), rolling, fresh]
            .iter()
            .map(StatusView::of)
            .collect();
        assert_eq!(
            list_text(PLAIN, &statuses, true),
            "NAMESPACE   NAME   READY     REVISION   APPLIED   PHASE         MESSAGE\n\
             shop        web    True      3          9/10      Published\n\
             shop        cart   True      3          9/10      Progressing   revision 4, Canary step 2 of 4: 7 of 10 applied, baking 40 s more\n\
             shop        new    Unknown                        Unobserved\n"
        );
        assert!(list_text(PLAIN, &statuses, false).starts_with("NAME   READY"));
        assert_eq!(list_text(PLAIN, &[], false), "");
    }

    #[test]
    fn the_detail_shows_conditions_and_rejections() {
        let config = config_with(&|c| {
            let status = c.status.as_mut().unwrap();
            status.candidate = Some(candidate());
            status.phase = Some(Phase::Progressing);
        });
        let replicas = [
            replica("web-a", ReplicaState::Applied, None),
            replica(
                "web-c",
                ReplicaState::Rejected,
                Some("nginx -t:\nport 99999 is no port"),
            ),
            replica("web-b", ReplicaState::Applied, None),
        ];
        let detail = StatusDetail::of(&config, &head_with_rollback(), &replicas);
        assert_eq!(
            detail_text(PLAIN, &detail, at(120)),
            "\nRevision 3 (cccccccccccc) of dcfg/web is published.\n\
             \n\
             Rolled back: revision 4 (dddddddddddd), 30s ago: 1 of 10 pods rejected it\n\
             \n\
             CONDITION     STATUS   REASON      SINCE   MESSAGE\n\
             Ready         True     Published   2m\n\
             Reconciling   False    Published   2m\n\
             Stalled       False    Published   2m\n\
             \n\
             POD     NODE   RUNNING   STATE      REVISION   SINCE   MESSAGE\n\
             web-c   n1     3         Rejected   4          90s     nginx -t:\u{fffd}port 99999 is no port\n\
             web-a   n1     3         Applied    3          90s\n\
             web-b   n1     3         Applied    3          90s\n"
        );
    }

    #[test]
    fn a_ready_config_is_listed_with_a_failed_output() {
        let mut config = config();
        let conditions = &mut config.status.as_mut().unwrap().conditions;
        let mut failed = conditions[1].clone();
        (failed.type_, failed.reason) = ("OutputsWritten".into(), "OutputFailed".into());
        conditions.push(failed);
        let text = list_text(PLAIN, &[StatusView::of(&config)], false);
        assert!(text.contains("OutputFailed: "), "{text}");
    }

    #[test]
    fn a_rejecting_pod_is_listed_before_all_others() {
        let mut replicas: Vec<_> = (0..999)
            .map(|n| replica(&format!("p{n:03}"), ReplicaState::Applied, None))
            .collect();
        replicas.push(replica("zz", ReplicaState::Rejected, Some("no")));
        let text = detail_text(
            PLAIN,
            &StatusDetail::of(&config(), &HeadAnnotations::default(), &replicas),
            at(0),
        );
        assert!(
            text.contains("zz ") && text.ends_with("and 950 more pods (-o json lists all)\n"),
            "{text}"
        );
    }

    fn screen(config: &DistributedConfig) -> String {
        account::screen::Screen::of(config).text(PLAIN, at(120))
    }

    #[test]
    fn the_conditions_stand_for_a_missing_account() {
        let mut config = config_with(&|c| c.status.as_mut().unwrap().candidate = Some(candidate()));
        let text = screen(&config);
        for part in [
            "Config shop/web",
            "9/10",
            "revision 3 is published",
            "Canary, 7 of 10 applied",
        ] {
            assert!(text.contains(part), "{part}: {text}");
        }
        config.metadata.generation = Some(5);
        assert!(screen(&config).contains("Unobserved"));
    }

    fn pause(config: &mut DistributedConfig, strategy: Strategy) {
        config.spec.rollout = Some(Rollout {
            strategy,
            ..Rollout::default()
        });
        config.metadata.annotations = Some([(names::PAUSED.to_owned(), "true".to_owned())].into());
    }

    #[test]
    fn a_pause_without_effect_is_shown_as_such() {
        for (strategy, is_paused, expected) in [
            (Strategy::Immediate, false, "the pause has no effect"),
            (Strategy::Quorum, true, "rollouts are paused"),
            (Strategy::Canary, true, "rollouts are paused"),
        ] {
            let status = StatusView::of(&config_with(&|c| pause(c, strategy)));
            let text = screen(&config_with(&|c| pause(c, strategy)));
            assert!(text.contains(expected), "{strategy}: {text}");
            assert_eq!(
                serde_json::to_value(&status).unwrap()["paused"],
                is_paused,
                "{strategy}"
            );
        }
        // Canary is the default.
        let status = StatusView::of(&config_with(&|c| {
            pause(c, Strategy::Immediate);
            c.spec.rollout = None;
        }));
        assert_eq!(status.paused, PauseState::Active);
    }

    #[test]
    fn json_fields_are_stable() {
        let detail = StatusDetail::of(
            &config(),
            &head_with_rollback(),
            &[replica("web-a", ReplicaState::Applied, None)],
        );
        let json = serde_json::to_value(&detail).unwrap();
        let keys: Vec<&str> = json
            .as_object()
            .unwrap()
            .keys()
            .map(String::as_str)
            .collect();
        assert_eq!(
            keys,
            [
                "conditions",
                "hash",
                "message",
                "name",
                "namespace",
                "observed",
                "outcome",
                "paused",
                "phase",
                "pods",
                "ready",
                "reason",
                "replicas",
                "revision",
                "rolledBack",
                "suspended"
            ]
        );
        assert_eq!(json["outcome"], "Ready");
        assert_eq!(json["replicas"][0]["state"], "Applied");
    }

    #[test]
    fn the_warnings_of_a_config_are_shown() {
        let mut config = config();
        assert!(!screen(&config).contains("Warning"));
        config.status.as_mut().unwrap().warnings = vec!["set `key`".into()];
        assert!(screen(&config).contains("Warning: set `key`"));
    }
}
