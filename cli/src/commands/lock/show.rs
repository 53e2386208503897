//! `lock list` and `lock show`: the holders and waiters of locks.

use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;
use kube::ResourceExt;
use quorate_coordination::{
    KubeState, LockState, Mode, Process,
    lock::{Claim, Foreign, observer_ttl, recorded_name},
};
use quorate_crds::names;
use serde::Serialize;

use super::{decode, quorum, read_lease};
use crate::{
    cluster::Cluster,
    exit::{CliError, Exit, Result},
    format::{Cell, Fields, Style, Tone, age, count, printable, table},
    listing::Listing,
    options::{LockArgs, LockListArgs, Output},
    printer::{Printer, note},
};

/// The state of a lock, from one quorum read.
#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LockView {
    /// Namespace of the Lease.
    pub namespace: String,
    /// Name of the Lease.
    pub name: String,
    /// Name of the lock, if a Lease cannot have it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lock: Option<String>,
    /// The ClusterQuorum whose clusters hold the lock, which then has no Lease.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_quorum: Option<String>,
    /// Whether the Lease is this cluster's part of a RedLock.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub redlock: bool,
    /// The resource version of the Lease. No fencing token issued so far is higher.
    pub token: Option<u64>,
    /// The holders, in the order in which they acquired the lock.
    pub holders: Vec<ClaimView>,
    /// The waiters, in the order in which they will acquire the lock.
    pub waiters: Vec<ClaimView>,
    /// A holder that is not a Quorate client, such as a leader election.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub foreign: Option<ForeignView>,
    /// The end of the minimum hold time that keeps the lock taken after its holder has left.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_hold_until: Option<Timestamp>,
    /// Time when the lock was last acquired, by the clock of that client.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub granted: Option<Timestamp>,
    /// Time of the last renewal, by the clock of that holder.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub renewed: Option<Timestamp>,
    /// Whether the lock seems to have expired, by those clocks. The next client that claims it
    /// verifies this by its own observation before it takes over.
    pub overdue: bool,
    /// The number of changes from one holder to another.
    pub transitions: i32,
    /// The highest Lamport timestamp of an operation on the lock.
    pub lamport: i64,
    /// The highest hybrid logical timestamp of its clients.
    pub hlc: String,
}

/// A claim of a holder or waiter.
#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ClaimView {
    /// ID of the claim, for `lock release --claim`.
    pub claim: String,
    /// Identity of the client.
    pub identity: String,
    /// The lock mode.
    pub mode: Mode,
    /// The time until it expires without a renewal.
    pub ttl_millis: u64,
    /// The number of renewals, for holders.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub renewals: Option<u64>,
    /// The pod whose end releases the claim.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub process: Option<Process>,
}

/// A holder that is not a Quorate client.
#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ForeignView {
    /// Identity in the Lease.
    pub identity: String,
    /// The time until it expires without a renewal.
    pub ttl_millis: u64,
}

/// The document for scripts.
#[derive(Serialize)]
struct List<'a> {
    locks: &'a [LockView],
}

/// Runs `lock show`.
///
/// # Errors
/// Fails when the lock does not exist, or the API server fails.
pub async fn show(cluster: &Cluster, printer: Printer, options: &LockArgs) -> Result {
    let lock = match &options.cluster_quorum {
        Some(set) => quorum::view(cluster, set, &options.lock).await?,
        None => own_view(cluster, printer, &options.lock).await?,
    };
    let now = Timestamp::now();
    printer.print(&lock, |style| detail(style, &lock, now))?;
    Ok(Exit::Ok)
}

/// Returns what this cluster knows of a lock.
async fn own_view(cluster: &Cluster, printer: Printer, name: &str) -> Result<LockView> {
    match read_lease(cluster, name).await {
        Ok(lease) => match quorum::redlock_view(&lease, Timestamp::now()) {
            Some(view) => Ok(view),
            None => Ok(LockView::of(&lease, &decode(&lease)?, Timestamp::now())),
        },
        Err(
            missing @ CliError {
                exit: Exit::NotFound,
                ..
            },
        ) if printer.output != Output::Name => quorum::own_view(cluster, name).await.ok_or(missing),
        Err(error) => Err(error),
    }
}

/// Runs `lock list`.
///
/// # Errors
/// Fails when the API server fails.
pub async fn list(cluster: &Cluster, printer: Printer, options: &LockListArgs) -> Result {
    let listing = Listing::<Lease>::of(cluster, &options.list, None);
    // Scripts pass names on to `kubectl delete`, which only suits the locks of one cluster.
    let has_others = printer.output != Output::Name;
    let view = |lease: &Lease| {
        if has_others && let Some(view) = quorum::redlock_view(lease, Timestamp::now()) {
            return Some(view);
        }
        let is_selected = options.all || lease.annotations().contains_key(names::LOCK);
        is_selected.then(|| read_lock(lease, Timestamp::now()))?
    };
    let text = |style, locks: &[LockView]| {
        rows(style, locks, options.list.all_namespaces, Timestamp::now())
    };
    if options.list.watch {
        return listing.watch(printer, view, text).await;
    }
    let mut locks: Vec<LockView> = listing.list(view).await?.readable;
    if has_others {
        locks.extend(quorum::own_views(cluster, &options.list).await);
    }
    printer.print(&List { locks: &locks }, |style| text(style, &locks))?;
    Ok(Exit::Ok)
}

fn read_lock(lease: &Lease, now: Timestamp) -> Option<LockView> {
    match LockState::from_object(lease) {
        Ok(state) => Some(LockView::of(lease, &state, now)),
        Err(reason) => {
            let namespace = lease.namespace().unwrap_or_default();
            note(&printable(&format!(
                "Lease {namespace}/{} is not listed: {reason}",
                lease.name_any()
            )));
            None
        }
    }
}

impl LockView {
    pub(crate) fn of(lease: &Lease, state: &LockState, now: Timestamp) -> Self {
        let claim = |claim: &Claim, renewals: Option<u64>| ClaimView {
            claim: claim.id.to_string(),
            identity: claim.identity.to_string(),
            mode: claim.mode,
            ttl_millis: claim.ttl_millis,
            renewals,
            process: claim.process.as_deref().cloned(),
        };
        let foreign = state
            .foreign
            .as_ref()
            .map(|Foreign { identity, ttl, .. }| ForeignView {
                identity: identity.clone(),
                ttl_millis: u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX),
            });
        let longest_ttl = state.heartbeats().map(|(_, ttl)| observer_ttl(ttl)).max();
        let since_renewal = state
            .renewed
            .and_then(|renewed| now.duration_since(renewed).try_into().ok());
        Self {
            namespace: lease.namespace().unwrap_or_default(),
            name: lease.name_any(),
            lock: recorded_name(lease).map(str::to_owned),
            cluster_quorum: None,
            redlock: false,
            token: lease
                .resource_version()
                .and_then(|version| version.parse().ok()),
            holders: state
                .holders
                .iter()
                .map(|holder| claim(&holder.claim, Some(holder.renewal_count())))
                .collect(),
            waiters: state
                .waiters
                .iter()
                .map(|waiter| claim(waiter, None))
                .collect(),
            foreign,
            min_hold_until: state.min_hold_end(),
            granted: state.acquired,
            renewed: state.renewed,
            overdue: longest_ttl.zip(since_renewal).is_some_and(
                |(longest_ttl, since_renewal): (_, std::time::Duration)| {
                    since_renewal > longest_ttl
                },
            ),
            transitions: state.transitions,
            lamport: state.lamport,
            hlc: state.hlc.to_string(),
        }
    }

    fn lock_name(&self) -> &str {
        self.lock.as_ref().unwrap_or(&self.name)
    }

    /// Names the clusters that hold the lock, if those are several.
    fn clusters(&self) -> Option<&str> {
        let redlock = self.redlock.then_some("RedLock");
        self.cluster_quorum.as_deref().or(redlock)
    }

    fn held_by(&self) -> String {
        if let Some(foreign) = &self.foreign {
            return foreign.identity.clone();
        }
        match self.holders.as_slice() {
            [] => "nobody".to_owned(),
            [holder] => holder.identity.clone(),
            [first, others @ ..] => format!(
                "{} and {}",
                first.identity,
                count(others.len(), "other", "others")
            ),
        }
    }

    fn tone(&self) -> Tone {
        if self.overdue {
            Tone::Bad
        } else if self.foreign.is_none() && self.holders.is_empty() {
            Tone::Faint
        } else {
            Tone::Good
        }
    }
}

fn mode(mode: Mode) -> String {
    match mode {
        Mode::Exclusive => "exclusive".to_owned(),
        Mode::Shared => "shared".to_owned(),
        Mode::Permits { take, of } => format!("{take} of {of}"),
    }
}

fn rows(style: Style, locks: &[LockView], namespaces: bool, now: Timestamp) -> String {
    if locks.is_empty() {
        return "no locks\n".to_owned();
    }
    let since = |time: Option<Timestamp>| time.map_or_default(|time| age(time, now));
    let has_clusters = locks.iter().any(|lock| lock.clusters().is_some());
    let row = |lock: &LockView| -> Vec<Cell> {
        let how = match (&lock.foreign, lock.holders.first()) {
            _ if lock.min_hold_until.is_some() => mode(Mode::Exclusive),
            (Some(_), _) => "election".to_owned(),
            (None, Some(holder)) => mode(holder.mode),
            (None, None) => String::new(),
        };
        let held = !(lock.holders.is_empty() && lock.foreign.is_none());
        let mut cells = vec![
            lock.lock_name().into(),
            Cell::toned(lock.held_by(), lock.tone()),
            how.into(),
            lock.waiters.len().to_string().into(),
            since(lock.granted.filter(|_| held)).into(),
            Cell::toned(
                since(lock.renewed.filter(|_| held)),
                if lock.overdue { Tone::Bad } else { Tone::Faint },
            ),
            lock.token.map_or_default(|token| token.to_string()).into(),
            lock.transitions.to_string().into(),
        ];
        if has_clusters {
            cells.insert(1, lock.clusters().unwrap_or_default().into());
        }
        namespaces
            .then(|| lock.namespace.as_str().into())
            .into_iter()
            .chain(cells)
            .collect()
    };
    let mut head = vec![
        "NAMESPACE",
        "NAME",
        "HELD BY",
        "MODE",
        "WAITING",
        "SINCE",
        "RENEWED",
        "TOKEN",
        "TRANSITIONS",
    ];
    if has_clusters {
        head.insert(2, "CLUSTERS");
    }
    table(
        style,
        style.columns(&head[usize::from(!namespaces)..], 2),
        &locks.iter().map(row).collect::<Vec<_>>(),
    )
}

fn detail(style: Style, lock: &LockView, now: Timestamp) -> String {
    let mut fields = Fields::default();
    fields.add(
        "Lock",
        format!(
            "{}/{}",
            printable(&lock.namespace),
            printable(lock.lock_name())
        ),
    );
    if lock.lock.is_some() {
        fields.add("Lease", lock.name.clone());
    }
    if let Some(clusters) = lock.clusters() {
        fields.add("Clusters", printable(clusters));
    }
    fields.add(
        "Held by",
        style.paint(lock.tone(), &printable(&lock.held_by())),
    );
    if let (Some(foreign), None) = (&lock.foreign, lock.min_hold_until) {
        let explanation = "not a Quorate lock, but for example a leader election of client-go. Quorate clients wait until it is released, or not renewed for";
        fields.add(
            "",
            format!("{explanation} {} s", foreign.ttl_millis.div_ceil(1000)),
        );
    }
    let held = !(lock.holders.is_empty() && lock.foreign.is_none());
    if let Some(granted) = lock.granted.filter(|_| held) {
        fields.add("Granted", format!("{} ago", age(granted, now)));
    }
    if let Some(renewed) = lock.renewed.filter(|_| held) {
        let hint = if lock.overdue {
            "; it seems to have expired, which the next client verifies"
        } else {
            ""
        };
        fields.add(
            "Renewed",
            format!("{} ago, by the holder's clock{hint}", age(renewed, now)),
        );
    }
    if let Some(token) = lock.token {
        fields.add(
            "Token",
            format!("at most {token}: no fencing token issued so far is higher"),
        );
    }
    fields.add(
        "Changed hands",
        count(lock.transitions.unsigned_abs() as usize, "time", "times"),
    );
    let mut text = fields.text(style);
    for (title, claims) in [("HOLDERS", &lock.holders), ("WAITING", &lock.waiters)] {
        if !claims.is_empty() {
            text += &format!("\n{}", claims_text(style, title, claims));
        }
    }
    text
}

fn claims_text(style: Style, title: &str, claims: &[ClaimView]) -> String {
    let row = |claim: &ClaimView| -> Vec<Cell> {
        let process = claim.process.as_ref();
        let pod = process.map(|process| match &process.container {
            Some(container) => format!("{}/{container}", process.pod),
            None => process.pod.clone(),
        });
        vec![
            claim.identity.as_str().into(),
            mode(claim.mode).into(),
            format!("{}s", claim.ttl_millis.div_ceil(1000)).into(),
            claim
                .renewals
                .map_or_default(|renewals| renewals.to_string())
                .into(),
            pod.unwrap_or_default().into(),
            claim.claim.as_str().into(),
        ]
    };
    let rows: Vec<Vec<Cell>> = claims.iter().map(row).collect();
    table(
        style,
        &[title, "MODE", "TTL", "RENEWALS", "POD", "CLAIM"],
        &rows,
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{PLAIN, at};
    use quorate_coordination::Step;
    use serde_json::json;

    fn lease(spec: &serde_json::Value) -> Lease {
        let metadata = json!({"namespace": "shop", "name": "nightly", "resourceVersion": "77"});
        serde_json::from_value(json!({"metadata": metadata, "spec": spec})).unwrap()
    }

    fn claimed(state: &LockState, id: &str, mode: Mode) -> LockState {
        let process = Process {
            pod: format!("web-{id}"),
            uid: "u".into(),
            container: Some("app".into()),
            instance: None,
        };
        let claim = Claim {
            id: id.into(),
            client: "c".into(),
            identity: format!("web-{id}").into(),
            mode,
            ttl_millis: 15_000,
            process: Some(Box::new(process)),
        };
        let Step::Write(next, _) = state.acquire(&claim, true, at(0)) else {
            panic!("not claimed")
        };
        next
    }

    #[test]
    fn holders_and_waiters_are_listed_in_order() {
        let state = claimed(&LockState::default(), "0", Mode::Exclusive);
        let state = claimed(
            &claimed(&state, "1", Mode::Shared),
            "2",
            Mode::Permits { take: 1, of: 3 },
        );
        let lock = LockView::of(&lease(&json!({})), &state, at(7));
        assert_eq!(
            detail(PLAIN, &lock, at(7)),
            "Lock:          shop/nightly\n\
             Held by:       web-0\n\
             Granted:       7s ago\n\
             Renewed:       7s ago, by the holder's clock\n\
             Token:         at most 77: no fencing token issued so far is higher\n\
             Changed hands: 1 time\n\
             \n\
             HOLDERS   MODE        TTL   RENEWALS   POD         CLAIM\n\
             web-0     exclusive   15s   0          web-0/app   0\n\
             \n\
             WAITING   MODE     TTL   RENEWALS   POD         CLAIM\n\
             web-1     shared   15s              web-1/app   1\n\
             web-2     1 of 3   15s              web-2/app   2\n"
        );
        assert_eq!(
            rows(PLAIN, &[lock], false, at(7)),
            "NAME      HELD BY   MODE        WAITING   SINCE   RENEWED\n\
             nightly   web-0     exclusive   2         7s      7s\n"
        );
    }

    #[test]
    fn a_lock_without_renewals_seems_expired() {
        let state = claimed(&LockState::default(), "0", Mode::Exclusive);
        let lock = |seconds| LockView::of(&lease(&json!({})), &state, at(seconds));
        assert!(!lock(15).overdue && lock(16).overdue);
        // Nothing can be concluded from a clock that is behind.
        assert!(!lock(-100).overdue);
        assert!(
            detail(PLAIN, &lock(60), at(60))
                .contains("60s ago, by the holder's clock; it seems to have expired")
        );
        assert!(!LockView::of(&lease(&json!({})), &LockState::default(), at(60)).overdue);
    }

    #[test]
    fn a_leader_election_is_shown_as_such() {
        let lease = lease(&json!({"holderIdentity": "node-1\u{1b}", "leaseDurationSeconds": 20}));
        let lock = LockView::of(&lease, &LockState::from_object(&lease).unwrap(), at(0));
        let text = detail(PLAIN, &lock, at(0));
        assert!(
            text.contains("node-1\u{fffd}")
                && text.contains("not a Quorate lock")
                && text.contains("20 s"),
            "{text}"
        );
    }
}
