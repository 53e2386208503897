//! The lock's state in a Lease. The holder is in the Lease's own fields, so that `kubectl get
//! leases` shows it and client-go's leader election respects it. Claims and waiters are in an
//! annotation.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use jiff::Timestamp;
use k8s_openapi::{
    api::coordination::v1::{Lease, LeaseSpec},
    apimachinery::pkg::apis::meta::v1::MicroTime,
};
use kube::api::ObjectMeta;
use quorate_crds::names;
use serde::{Deserialize, Serialize};

use super::{Claim, DEFAULT_TTL, Foreign, Holder, LockState, Probe, idle, limits};
use crate::{KubeState, Stamp};

/// The Lease's annotation is not the state of a lock.
#[derive(Debug, thiserror::Error)]
#[error(
    "its annotation {} is not the state of a lock: {source}: remove the annotation or delete the Lease while nobody uses the lock",
    names::LOCK
)]
pub struct InvalidLease {
    #[from]
    source: serde_json::Error,
}

/// The content of the annotation.
#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct LockAnnotation {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[serde(deserialize_with = "limits::holders")]
    holders: Vec<Holder>,
    #[serde(flatten, with = "super::anonymous")]
    waiters: Arc<Vec<Claim>>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[serde(deserialize_with = "limits::probes")]
    probes: BTreeMap<String, Probe>,
    round: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    shared_token: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    relay: Option<String>,
    lamport: i64,
    hlc: Stamp,
}

impl KubeState for LockState {
    type Object = Lease;
    type Error = InvalidLease;

    fn when_missing() -> Option<Self> {
        Some(Self::default())
    }

    fn from_object(lease: &Lease) -> Result<Self, InvalidLease> {
        let annotations = lease.metadata.annotations.as_ref();
        let claims: LockAnnotation = match annotations.and_then(|all| all.get(names::LOCK)) {
            None => LockAnnotation::default(),
            Some(text) => serde_json::from_str(text)?,
        };
        let spec = lease.spec.clone().unwrap_or_default();
        let shown = spec.holder_identity.filter(|identity| !identity.is_empty());
        let renewed = spec.renew_time.map(|MicroTime(time)| time);
        // client-go keeps annotations and replaces the spec. So the holder is a client of this
        // crate only if it matches the claims.
        let ours = shown.as_deref() == holder_identity(&claims.holders).as_deref();
        let foreign = shown.filter(|_| !ours).map(|identity| Foreign {
            identity,
            ttl: foreign_ttl(spec.lease_duration_seconds),
            renewed,
        });
        let granted = lease
            .metadata
            .labels
            .as_ref()
            .and_then(|labels| labels.get(names::LOCK_GRANTED).cloned());
        Ok(Self {
            holders: if ours { claims.holders } else { Vec::new() },
            waiters: claims.waiters,
            probes: claims.probes,
            round: claims.round,
            shared_token: claims.shared_token.filter(|_| ours),
            relay: claims.relay.filter(|_| ours),
            foreign,
            granted,
            transitions: spec.lease_transitions.unwrap_or_default(),
            lamport: claims.lamport,
            hlc: claims.hlc,
            acquired: spec.acquire_time.map(|MicroTime(time)| time),
            renewed,
        })
    }

    fn to_object(&self, mut metadata: ObjectMeta) -> Lease {
        let Self {
            holders,
            waiters,
            probes,
            round,
            shared_token,
            relay,
            lamport,
            hlc,
            ..
        } = self.clone();
        let claims = LockAnnotation {
            holders,
            waiters,
            probes,
            round,
            shared_token,
            relay,
            lamport,
            hlc,
        };
        idle::mark(&mut metadata);
        // These types always serialize.
        let text = serde_json::to_string(&claims).unwrap_or_default();
        metadata
            .annotations
            .get_or_insert_default()
            .insert(names::LOCK.to_owned(), text);
        if let Some(granted) = &self.granted {
            metadata
                .labels
                .get_or_insert_default()
                .insert(names::LOCK_GRANTED.to_owned(), granted.clone());
        }
        let (identity, seconds) = match &self.foreign {
            Some(foreign) => (Some(foreign.identity.clone()), whole_seconds(foreign.ttl)),
            // Clients that read only this field must wait for the longest TTL.
            None => (
                holder_identity(&self.holders),
                self.holders
                    .iter()
                    .map(|holder| whole_seconds(holder.claim.ttl()))
                    .max()
                    .unwrap_or(1),
            ),
        };
        let spec = LeaseSpec {
            // An empty string means a free Lease, also to client-go.
            holder_identity: Some(identity.unwrap_or_default()),
            lease_duration_seconds: Some(seconds),
            acquire_time: self.acquired.map(MicroTime),
            renew_time: self
                .foreign
                .as_ref()
                .map_or(self.renewed, |foreign| foreign.renewed)
                .map(MicroTime),
            lease_transitions: Some(self.transitions),
            ..LeaseSpec::default()
        };
        Lease {
            metadata,
            spec: Some(spec),
        }
    }
}

/// Returns the text that identifies the holders: identity and claim of the first, and the number of
/// the others.
fn holder_identity(holders: &[Holder]) -> Option<String> {
    let first = holders.first()?;
    let more = if holders.len() > 1 {
        format!("+{}", holders.len() - 1)
    } else {
        String::new()
    };
    Some(format!("{}_{}{more}", first.claim.identity, first.claim.id))
}

/// Returns the TTL of a foreign holder. A holder that states no duration is still a holder.
pub fn foreign_ttl(seconds: Option<i32>) -> Duration {
    match seconds {
        Some(seconds @ 1..) => Duration::from_secs(seconds.unsigned_abs().into()),
        _ => DEFAULT_TTL,
    }
}

/// Rounds up to whole seconds.
pub fn whole_seconds(time: Duration) -> i32 {
    i32::try_from(time.as_millis().div_ceil(1000))
        .unwrap_or(i32::MAX)
        .max(1)
}

/// Rounds to microseconds, the precision of a Lease.
pub fn micros(time: Timestamp) -> Timestamp {
    Timestamp::from_microsecond(time.as_microsecond()).unwrap_or(time)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Mode, Step};

    fn claim(id: &str) -> Claim {
        let ttl_millis = 15_000;
        let (client, identity) = ("c1".to_owned(), format!("pod-{id}"));
        Claim {
            id: id.into(),
            client: client.into(),
            identity: identity.into(),
            mode: Mode::Exclusive,
            ttl_millis,
            process: None,
        }
    }

    fn held(state: &LockState, id: &str, at: Timestamp) -> LockState {
        let Step::Write(next, _) = state.acquire(&claim(id), true, at) else {
            panic!("not written")
        };
        next
    }

    #[test]
    fn state_survives_a_round_trip_through_the_lease() {
        let now = micros(Timestamp::now());
        let state = held(&held(&LockState::default(), "a", now), "b", now);
        let lease = state.to_object(ObjectMeta {
            name: Some("l".into()),
            ..ObjectMeta::default()
        });
        assert_eq!(LockState::from_object(&lease).unwrap(), state);
        let spec = lease.spec.unwrap();
        assert_eq!(
            (spec.holder_identity.as_deref(), spec.lease_duration_seconds),
            (Some("pod-a_a"), Some(15))
        );
    }

    #[test]
    fn a_holder_without_a_claim_is_foreign() {
        let now = micros(Timestamp::now());
        let state = held(&held(&LockState::default(), "a", now), "b", now);
        let mut lease = state.to_object(ObjectMeta::default());
        // client-go replaces the whole spec and keeps the annotations.
        let taken_over = LeaseSpec {
            holder_identity: Some("manager-0".into()),
            lease_duration_seconds: Some(10),
            renew_time: Some(MicroTime(now)),
            ..LeaseSpec::default()
        };
        lease.spec = Some(taken_over.clone());
        let state = LockState::from_object(&lease).unwrap();
        let foreign = Foreign {
            identity: "manager-0".into(),
            ttl: Duration::from_secs(10),
            renewed: Some(now),
        };
        assert_eq!(
            (state.holders.len(), state.waiters.len(), &state.foreign),
            (0, 1, &Some(foreign))
        );
        // A waiter's write keeps the foreign holder's fields.
        let again = held(&state, "c", now)
            .to_object(lease.metadata.clone())
            .spec
            .unwrap();
        assert_eq!(
            (again.holder_identity, again.renew_time),
            (taken_over.holder_identity, taken_over.renew_time)
        );
        // client-go released the Lease: it is free, whatever the claims say.
        lease.spec = Some(LeaseSpec {
            holder_identity: Some(String::new()),
            ..LeaseSpec::default()
        });
        assert!(LockState::from_object(&lease).unwrap().is_free());
    }

    #[test]
    fn a_holder_without_a_duration_has_the_default() {
        for seconds in [None, Some(0), Some(-1)] {
            let spec = serde_json::json!({"holderIdentity": "x", "leaseDurationSeconds": seconds});
            let lease = serde_json::from_value(serde_json::json!({"spec": spec})).unwrap();
            let state = LockState::from_object(&lease).unwrap();
            let written = held(&state, "a", Timestamp::UNIX_EPOCH).to_object(lease.metadata);
            for state in [state, LockState::from_object(&written).unwrap()] {
                assert_eq!(state.foreign.unwrap().ttl, DEFAULT_TTL);
            }
        }
    }

    fn waiter(state: &mut LockState) -> &mut Claim {
        &mut Arc::make_mut(&mut state.waiters)[0]
    }

    #[test]
    fn a_state_beyond_the_limits_is_not_read() {
        let now = Timestamp::UNIX_EPOCH;
        let good = held(&held(&LockState::default(), "a", now), "b", now);
        let refused = |change: fn(&mut LockState), reason: &str| {
            let mut state = good.clone();
            change(&mut state);
            let error = LockState::from_object(&state.to_object(ObjectMeta::default()));
            let error = error.unwrap_err().to_string();
            assert!(error.contains(reason), "{error}");
            // A register over several clusters stores the state in this form.
            let value = serde_json::to_value(&state).unwrap();
            assert!(serde_json::from_value::<LockState>(value).is_err());
        };
        refused(|s| s.waiters = vec![claim("c"); 513].into(), "513 waiters");
        refused(
            |s| s.holders = vec![s.holders[0].clone(); 513],
            "513 holders",
        );
        refused(|s| s.holders[0].slots = vec![0; 513], "513 slots");
        refused(|s| s.holders[0].claim.ttl_millis = u64::MAX, "to 1 h");
        refused(|s| waiter(s).ttl_millis = 0, "from 1 s");
        refused(|s| waiter(s).client = "c".repeat(64).into(), "64 bytes");
        refused(|s| waiter(s).identity = "a\n".into(), "an identity");
        refused(
            |s| waiter(s).mode = Mode::Permits { take: 2, of: 1 },
            "2 of 1",
        );
    }

    #[test]
    fn an_invalid_annotation_is_reported_with_a_remedy() {
        let annotations = [(names::LOCK.to_owned(), "{".to_owned())].into();
        let metadata = ObjectMeta {
            annotations: Some(annotations),
            ..ObjectMeta::default()
        };
        let error = LockState::from_object(&Lease {
            metadata,
            spec: None,
        })
        .unwrap_err()
        .to_string();
        assert!(
            error.contains("quorate.io/lock") && error.contains("delete the Lease"),
            "{error}"
        );
    }
}
