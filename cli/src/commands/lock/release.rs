//! `lock release`: takes a lock from its holder by force.

use quorate_coordination::{
    KubeNamespace, Lock, LockState, Register,
    lock::{DEFAULT_TTL, Foreign, Heartbeat, lease_name},
};

use super::{failure, quorum, read};
use crate::{
    cluster::Cluster,
    exit::{CliError, Exit, Result},
    format::printable,
    identity,
    options::LockReleaseArgs,
    printer::{ActionResult, Printer},
};

/// The claim or holder to remove.
#[derive(Debug, PartialEq)]
enum ReleaseTarget {
    /// A claim of a Quorate client, which holds the lock or waits for it.
    Claim {
        id: String,
        identity: String,
        holds: bool,
    },
    /// A holder that is not a Quorate client, such as a leader election.
    Foreign(Foreign),
}

/// Runs the command.
///
/// # Errors
/// Fails when nobody holds the lock, when there are several holders, or when `--force` is missing.
pub async fn run(cluster: &Cluster, printer: Printer, options: &LockReleaseArgs) -> Result {
    if let Some(set) = &options.cluster_quorum {
        let (lock, read) = quorum::read(cluster, set, &options.lock).await?;
        return Box::pin(release(cluster, printer, options, (&lock, &read.state))).await;
    }
    let (_, state) = read(cluster, &options.lock).await?;
    let namespace = KubeNamespace::new(cluster.client.clone(), &cluster.namespace);
    let lock = Lock::on_lease(
        &namespace,
        &options.lock,
        identity::session(cluster)?,
        DEFAULT_TTL,
    )
    .map_err(|error| failure(&error))?;
    release(cluster, printer, options, (&lock, &state)).await
}

async fn release<R: Register<State = LockState>>(
    cluster: &Cluster,
    printer: Printer,
    options: &LockReleaseArgs,
    (lock, state): (&Lock<R>, &LockState),
) -> Result {
    let name = format!("{}/{}", cluster.namespace, printable(&options.lock));
    let target = target(&name, state, options.claim.as_deref())?;
    if !options.force && state.min_hold_end().is_some() && options.claim.is_none() {
        let by = printable(&state.held_by());
        return Err(CliError::new(format!(
            "lock {name} is held by {by}: --force ends that time, so the job may run again"
        )));
    }
    if !options.force {
        return Err(CliError::new(force_required(&name, &target)));
    }
    let identity = match &target {
        ReleaseTarget::Claim { id, identity, .. } => {
            lock.force_release(id)
                .await
                .map_err(|error| failure(&error))?;
            identity
        }
        ReleaseTarget::Foreign(foreign) => {
            if !lock
                .steal(&Heartbeat::Foreign(foreign.clone()))
                .await
                .map_err(|error| failure(&error))?
            {
                let reason = "has renewed or released it meanwhile";
                return Err(CliError::new(format!(
                    "lock {name}: {} {reason}; nothing was changed",
                    printable(&foreign.identity)
                )));
            }
            &foreign.identity
        }
    };
    let result = match &target {
        ReleaseTarget::Claim { holds: false, .. } => "no longer waits for it",
        _ => "no longer holds it, but may not have noticed yet",
    };
    let message = format!("lock {name}: {} {result}", printable(identity));
    printer.print_action(&ActionResult {
        namespace: &cluster.namespace,
        name: &lease_name(&options.lock).unwrap_or_default(),
        changed: true,
        revision: None,
        message,
    })?;
    Ok(Exit::Ok)
}

fn target(name: &str, state: &LockState, claim: Option<&str>) -> Result<ReleaseTarget> {
    let holder = |claim: &quorate_coordination::lock::Claim| ReleaseTarget::Claim {
        id: claim.id.to_string(),
        identity: claim.identity.to_string(),
        holds: state.holds(&claim.id),
    };
    if let Some(id) = claim {
        let mut claims = state
            .holders
            .iter()
            .map(|holder| &holder.claim)
            .chain(state.waiters.iter());
        return claims.find(|claim| claim.id == id).map(holder).ok_or_else(|| {
            let hint = "it was released or has expired; `kubectl quorate lock show` lists the current ones";
            CliError::not_found(format!("lock {name}: there is no claim {}: {hint}", printable(id)))
        });
    }
    match (&state.foreign, state.holders.as_slice()) {
        (Some(foreign), _) => Ok(ReleaseTarget::Foreign(foreign.clone())),
        (None, [only]) => Ok(holder(&only.claim)),
        (None, []) => Err(CliError::not_found(format!("lock {name}: nobody holds it"))),
        (None, several) => {
            let ids: Vec<String> = several
                .iter()
                .map(|holder| {
                    format!(
                        "{} ({})",
                        holder.claim.id,
                        printable(&holder.claim.identity)
                    )
                })
                .collect();
            Err(CliError::new(format!(
                "lock {name} has several holders: choose one with --claim: {}",
                ids.join(", ")
            )))
        }
    }
}

/// Explains the risk of `--force`, and the alternative.
fn force_required(name: &str, target: &ReleaseTarget) -> String {
    match target {
        ReleaseTarget::Claim {
            identity,
            holds: false,
            id,
        } => format!(
            "lock {name}: {} waits for it (claim {id}), and would lose its place in the queue; --force removes it",
            printable(identity)
        ),
        ReleaseTarget::Claim { identity, .. }
        | ReleaseTarget::Foreign(Foreign { identity, .. }) => format!(
            "lock {name} is held by {who}, which may still be working: it does not notice the loss at once, and would work at \
             the same time as the next holder. Only targets that check fencing tokens are safe then. Stop {who} instead: the \
             lock is then released, or expires. --force takes it anyway",
            who = printable(identity)
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use jiff::Timestamp;
    use quorate_coordination::{Mode, Step, lock::Claim};

    fn with(state: &LockState, id: &str, mode: Mode) -> LockState {
        let claim = Claim {
            id: id.into(),
            client: "c".into(),
            identity: format!("pod-{id}").into(),
            mode,
            ttl_millis: 15_000,
            process: None,
        };
        let Step::Write(next, _) = state.acquire(&claim, true, Timestamp::UNIX_EPOCH) else {
            panic!("not claimed")
        };
        next
    }

    #[test]
    fn the_release_target_is_unambiguous() {
        let claim = |id: &str, holds| ReleaseTarget::Claim {
            id: id.into(),
            identity: format!("pod-{id}"),
            holds,
        };
        let one = with(&LockState::default(), "a", Mode::Exclusive);
        let with_waiter = with(&one, "b", Mode::Exclusive);
        assert_eq!(target("shop/x", &with_waiter, None), Ok(claim("a", true)));
        assert_eq!(
            target("shop/x", &with_waiter, Some("b")),
            Ok(claim("b", false))
        );
        let unknown = target("shop/x", &with_waiter, Some("z")).unwrap_err();
        assert_eq!(unknown.exit, Exit::NotFound);
        assert_eq!(
            target("shop/x", &LockState::default(), None)
                .unwrap_err()
                .exit,
            Exit::NotFound
        );
        let shared = with(
            &with(&LockState::default(), "a", Mode::Shared),
            "b",
            Mode::Shared,
        );
        let several = target("shop/x", &shared, None).unwrap_err();
        assert!(
            several.message.ends_with("--claim: a (pod-a), b (pod-b)"),
            "{several}"
        );
        assert_eq!(target("shop/x", &shared, Some("b")), Ok(claim("b", true)));
    }

    #[test]
    fn the_message_explains_the_risk() {
        let foreign = Foreign {
            identity: "kcm\n_1".into(),
            ttl: DEFAULT_TTL,
            renewed: None,
        };
        let message = force_required("shop/x", &ReleaseTarget::Foreign(foreign));
        assert!(
            message.contains("Stop kcm\u{fffd}_1 instead") && message.contains("--force"),
            "{message}"
        );
    }
}
