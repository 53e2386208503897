//! Computes the status of a ClusterQuorum from the probes of its members. All functions are pure.

use std::{collections::BTreeSet, error::Error, time::Duration};

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use quorate_coordination::clusters::check_distinct;
use quorate_crds::{ClusterMemberStatus, ClusterQuorum, ClusterQuorumStatus};

/// The result of probing a member.
#[derive(Clone, Debug)]
pub struct Probe {
    /// The member's name.
    pub name: String,
    /// Information about a member that is ready, or why it is not.
    pub info: Result<MemberInfo, String>,
}

/// Information about a member.
#[derive(Clone, Debug)]
pub struct MemberInfo {
    /// The Kubernetes version.
    pub version: String,
    /// The uid of the namespace kube-system, which identifies the cluster.
    pub uid: String,
    /// The latency of a request.
    pub round_trip: Duration,
}

const NO_API_SERVER: &str =
    "it does not respond like an API server: check the server in its kubeconfig";

impl MemberInfo {
    /// Accepts only what has the form of a version and of a uid, since the status shows both.
    pub(super) fn checked(self) -> Result<Self, String> {
        let has_form = |text: &str, is_allowed: fn(char) -> bool| {
            text.len() <= 64 && text.chars().all(is_allowed)
        };
        let is_valid = self.version.starts_with("v1.")
            && has_form(&self.version, |c| {
                c.is_ascii_alphanumeric() || "+-._".contains(c)
            })
            && has_form(&self.uid, |c| c.is_ascii_hexdigit() || c == '-');
        is_valid
            .then_some(self)
            .ok_or_else(|| NO_API_SERVER.to_owned())
    }
}

/// Explains an error and its remedy.
#[must_use]
pub fn describe_error(error: &kube::Error, namespace: &str) -> String {
    match error {
        kube::Error::Api(status) if status.code == 401 => {
            "it rejects the credentials (401): they are invalid or expired; replace them in its kubeconfig"
                .to_owned()
        }
        kube::Error::Api(status) if status.code == 403 => format!(
            "access is forbidden: in that cluster, bind the ClusterRole quorate-members in namespace {namespace}, and quorate-cluster-identity in kube-system (docs/coordination/multi-cluster.md)"
        ),
        kube::Error::Api(status) if status.code == 404 => format!(
            "it does not know the kind Acceptor: install the CustomResourceDefinitions of this version in that cluster ({} in namespace {namespace})",
            status.message
        ),
        kube::Error::Api(status) => format!("{} ({})", status.message, status.code),
        kube::Error::SerdeError(_) => NO_API_SERVER.to_owned(),
        other => {
            let mut deepest: &dyn Error = other;
            while let Some(cause) = deepest.source() {
                deepest = cause;
            }
            format!("it cannot be reached: {deepest}")
        }
    }
}

/// Why a ClusterQuorum must not be used, or `None`.
#[must_use]
pub fn unusable_reason(probes: &[Probe]) -> Option<String> {
    let reachable = probes.iter().filter_map(|probe| {
        let info = probe.info.as_ref().ok()?;
        Some((probe.name.as_str(), info.uid.as_str()))
    });
    check_distinct(reachable).err().map(|same| same.to_string())
}

/// The status to write, or `None` if it is unchanged.
#[must_use]
pub fn status(
    cluster_quorum: &ClusterQuorum,
    probes: &[Probe],
    now: Timestamp,
) -> Option<ClusterQuorumStatus> {
    let old = cluster_quorum.status.clone().unwrap_or_default();
    let now = Time(Timestamp::from_second(now.as_second()).unwrap_or(now));
    let ready = probes.iter().filter(|probe| probe.info.is_ok()).count();
    let needed = probes.len() / 2 + 1;
    let unready = probes
        .iter()
        .filter_map(|probe| Some(format!("{}: {}", probe.name, probe.info.as_ref().err()?)));
    let unready = unready.collect::<Vec<_>>().join("; ");
    let unusable_reason = unusable_reason(probes);
    let ready_count = format!("{ready} of {} members are ready", probes.len());
    let quorum = match &unusable_reason {
        Some(reason) => (false, "SameCluster", reason.clone()),
        None if ready >= needed => (
            true,
            "MajorityReady",
            ready_count + &tolerance(probes.len()),
        ),
        None => (
            false,
            "QuorumLost",
            format!("{ready_count} (needed: {needed}): {unready}"),
        ),
    };
    let degraded = match &unusable_reason {
        Some(reason) => (true, "SameCluster", reason.clone()),
        None if !unready.is_empty() => (true, "MembersNotReady", unready),
        None => versions(probes),
    };
    let stalled = match &unusable_reason {
        Some(reason) => (
            true,
            "SameCluster",
            format!("{reason}: replace or remove one of them"),
        ),
        None => (false, "AsExpected", "no action is required".to_owned()),
    };
    // Without it, kstatus would call a ClusterQuorum healthy that reaches no member.
    let reconciling = (!quorum.0 && !stalled.0, quorum.1, quorum.2.clone());
    let conditions = [
        ("QuorumAvailable", quorum),
        ("Degraded", degraded),
        ("Stalled", stalled),
        ("Reconciling", reconciling),
    ];
    let condition = |(type_, (holds, reason, message)): (&str, (bool, &str, String))| {
        let status = if holds { "True" } else { "False" };
        let before = old
            .conditions
            .iter()
            .find(|before| before.type_ == type_ && before.status == status);
        Condition {
            type_: type_.to_owned(),
            status: status.to_owned(),
            reason: reason.to_owned(),
            message: message.chars().take(8192).collect(),
            observed_generation: cluster_quorum.metadata.generation,
            last_transition_time: before
                .map_or_else(|| now.clone(), |before| before.last_transition_time.clone()),
        }
    };
    let status = ClusterQuorumStatus {
        observed_generation: cluster_quorum.metadata.generation,
        conditions: conditions.map(condition).into(),
        summary: Some(format!("{ready}/{}", probes.len())),
        members: probes
            .iter()
            .map(|probe| member(&old, probe, &now))
            .collect(),
    };
    (!is_equivalent(&old, &status)).then_some(status)
}

fn tolerance(members: usize) -> String {
    match members {
        1 => "; a single member has no advantage over using that cluster directly".to_owned(),
        even if even % 2 == 0 => format!(
            "; an even number tolerates no more losses than {} members would",
            even - 1
        ),
        odd => format!("; {} may be lost", odd / 2),
    }
}

fn versions(probes: &[Probe]) -> (bool, &'static str, String) {
    let info = probes
        .iter()
        .filter_map(|probe| Some((&probe.name, &probe.info.as_ref().ok()?.version)));
    let info: Vec<(&String, &String)> = info.collect();
    let distinct: BTreeSet<&String> = info.iter().map(|(_, version)| *version).collect();
    if distinct.len() <= 1 {
        return (false, "AllReady", "all members are ready".to_owned());
    }
    let each = info
        .iter()
        .map(|(name, version)| format!("{name} {version}"))
        .collect::<Vec<_>>()
        .join(", ");
    (
        false,
        "VersionsDiffer",
        format!("all members are ready; their Kubernetes versions differ: {each}"),
    )
}

fn member(
    old: &ClusterQuorumStatus,
    Probe { name, info }: &Probe,
    now: &Time,
) -> ClusterMemberStatus {
    let before = old.members.iter().find(|member| member.name == *name);
    let since = before
        .filter(|before| before.ready == info.is_ok())
        .and_then(|before| before.since.clone());
    let common = ClusterMemberStatus {
        name: name.clone(),
        since: since.or(Some(now.clone())),
        ..Default::default()
    };
    match info {
        Ok(MemberInfo {
            version,
            uid,
            round_trip,
        }) => ClusterMemberStatus {
            ready: true,
            round_trip_millis: i64::try_from(round_trip.as_millis()).ok(),
            version: Some(version.clone()),
            cluster_uid: Some(uid.clone()),
            ..common
        },
        Err(reason) => ClusterMemberStatus {
            message: Some(reason.chars().take(1024).collect()),
            // The last known identity of the cluster is kept.
            version: before.and_then(|before| before.version.clone()),
            cluster_uid: before.and_then(|before| before.cluster_uid.clone()),
            ..common
        },
    }
}

/// Whether two statuses differ only in latencies, and only a little.
fn is_equivalent(old: &ClusterQuorumStatus, new: &ClusterQuorumStatus) -> bool {
    let timeless = |status: &ClusterQuorumStatus| {
        let mut status = status.clone();
        status
            .members
            .iter_mut()
            .for_each(|member| member.round_trip_millis = None);
        status
    };
    let is_similar = |(old, new): (&ClusterMemberStatus, &ClusterMemberStatus)| match (
        old.round_trip_millis,
        new.round_trip_millis,
    ) {
        (Some(old), Some(new)) => old.max(new) <= 20 || old.max(new) <= 3 * old.min(new),
        (old, new) => old == new,
    };
    timeless(old) == timeless(new) && old.members.iter().zip(&new.members).all(is_similar)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_crds::ClusterQuorumSpec;

    fn probe(name: &str, uid: &str, millis: u64) -> Probe {
        let info = MemberInfo {
            version: "v1.37.2".into(),
            uid: uid.into(),
            round_trip: Duration::from_millis(millis),
        };
        Probe {
            name: name.into(),
            info: Ok(info),
        }
    }

    fn lost(name: &str) -> Probe {
        Probe {
            name: name.into(),
            info: Err("no response within 2 s".into()),
        }
    }

    fn condition(status: &ClusterQuorumStatus, type_: &str) -> (String, String, String) {
        let found = status
            .conditions
            .iter()
            .find(|condition| condition.type_ == type_)
            .unwrap();
        (
            found.status.clone(),
            found.reason.clone(),
            found.message.clone(),
        )
    }

    fn status_of(probes: &[Probe]) -> ClusterQuorumStatus {
        status(
            &ClusterQuorum::new("s", ClusterQuorumSpec::default()),
            probes,
            Timestamp::UNIX_EPOCH,
        )
        .unwrap()
    }

    #[test]
    fn the_status_names_each_member_that_is_lost() {
        let all = status_of(&[
            probe("eu", "1", 1),
            probe("us", "2", 80),
            probe("asia", "3", 200),
        ]);
        assert_eq!(all.summary.as_deref(), Some("3/3"));
        let (quorum, _, message) = condition(&all, "QuorumAvailable");
        assert_eq!(
            (quorum.as_str(), message.as_str()),
            ("True", "3 of 3 members are ready; 1 may be lost")
        );
        assert_eq!(condition(&all, "Degraded").0, "False");
        let two = status_of(&[probe("eu", "1", 1), lost("us"), probe("asia", "3", 1)]);
        assert_eq!(condition(&two, "QuorumAvailable").0, "True");
        assert_eq!(
            condition(&two, "Degraded"),
            (
                "True".into(),
                "MembersNotReady".into(),
                "us: no response within 2 s".into()
            )
        );
        let one = status_of(&[probe("eu", "1", 1), lost("us"), lost("asia")]);
        let (quorum, reason, message) = condition(&one, "QuorumAvailable");
        assert_eq!((quorum.as_str(), reason.as_str()), ("False", "QuorumLost"));
        assert!(
            message.starts_with("1 of 3 members are ready (needed: 2): us: no response"),
            "{message}"
        );
        let even = status_of(&[probe("eu", "1", 1), probe("us", "2", 1)]);
        assert!(
            condition(&even, "QuorumAvailable")
                .2
                .contains("no more losses than 1 members")
        );
    }

    #[test]
    fn without_a_majority_kstatus_waits() {
        let is_waiting = |probes: &[Probe]| {
            let mut conditions = status_of(probes).conditions.into_iter();
            conditions.any(|it| it.type_ == "Reconciling" && it.status == "True")
        };
        assert!(is_waiting(&[probe("eu", "1", 1), lost("us"), lost("asia")]));
        assert!(!is_waiting(&[
            probe("eu", "1", 1),
            probe("us", "2", 1),
            lost("asia")
        ]));
    }

    #[test]
    fn one_cluster_under_two_names_is_rejected() {
        let status = status_of(&[
            probe("eu", "1", 1),
            probe("us", "1", 1),
            probe("asia", "3", 1),
        ]);
        assert_eq!(condition(&status, "QuorumAvailable").1, "SameCluster");
        assert!(
            condition(&status, "Stalled")
                .2
                .contains("members eu and us are the same cluster")
        );
    }

    #[test]
    fn small_latency_changes_write_no_status() {
        let mut cluster_quorum = ClusterQuorum::new("s", ClusterQuorumSpec::default());
        let probes = [probe("eu", "1", 10), probe("us", "2", 80)];
        cluster_quorum.status = status(&cluster_quorum, &probes, Timestamp::UNIX_EPOCH);
        let later = Timestamp::from_second(60).unwrap();
        assert_eq!(
            status(
                &cluster_quorum,
                &[probe("eu", "1", 19), probe("us", "2", 100)],
                later
            ),
            None
        );
        assert!(
            status(
                &cluster_quorum,
                &[probe("eu", "1", 19), probe("us", "2", 500)],
                later
            )
            .is_some(),
            "it became slow"
        );
        let lost = status(&cluster_quorum, &[probe("eu", "1", 10), lost("us")], later).unwrap();
        assert_eq!(lost.members[1].since, Some(Time(later)));
        assert_eq!(
            lost.members[1].cluster_uid.as_deref(),
            Some("2"),
            "it is known which one it was"
        );
        assert_eq!(lost.members[0].since, Some(Time(Timestamp::UNIX_EPOCH)));
    }
}
