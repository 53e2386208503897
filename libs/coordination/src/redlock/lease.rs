//! The state of a RedLock member in its Lease. The holder is in the Lease's own fields. The token
//! is in an annotation that the fencing policy never lets fall. A placeholder has no token, so
//! earlier builds do not use it either.

use std::{num::ParseIntError, time::Duration};

use k8s_openapi::{
    api::coordination::v1::{Lease, LeaseSpec},
    apimachinery::pkg::apis::meta::v1::MicroTime,
};
use kube::api::ObjectMeta;
use quorate_crds::names;
use serde::{Deserialize, Serialize};

use super::state::{HIGHEST_TOKEN, Holder, MemberState};
use crate::{
    KubeState,
    lock::{LONGEST_TTL, SHORTEST_TTL, foreign_ttl, whole_seconds},
};

/// The most bytes of a holder's identity and claim.
const LONGEST_HOLDER: usize = 1024;

/// The Lease does not hold the state of a RedLock.
#[derive(Debug, thiserror::Error)]
pub enum InvalidRedLease {
    /// Another program uses the Lease.
    #[error(
        "it does not belong to a RedLock, since it has no annotation {}: choose another name for the lock",
        names::REDLOCK
    )]
    Foreign,
    /// The annotation with the state is invalid.
    #[error(
        "its annotation {} is not the state of a RedLock: {source}: delete the Lease if nothing else uses it",
        names::REDLOCK
    )]
    State {
        /// Why it cannot be parsed.
        #[from]
        source: serde_json::Error,
    },
    /// A value is beyond what a client writes.
    #[error("its {0} is out of range: delete the Lease, and the member rejoins")]
    Range(&'static str),
    /// The annotation with the token is invalid.
    #[error(
        "its annotation {} is not the token of a RedLock: {source}: delete the Lease if nothing else uses it",
        names::FENCING_TOKEN
    )]
    Token {
        /// Why it cannot be parsed.
        #[from]
        source: ParseIntError,
    },
}

/// The content of the annotation, apart from the token.
#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct LeaseAnnotation {
    #[serde(skip_serializing_if = "String::is_empty")]
    claim: String,
    renewals: u64,
    ttl_millis: u64,
    longest_millis: u64,
}

impl KubeState for MemberState {
    type Object = Lease;
    type Error = InvalidRedLease;

    fn when_missing() -> Option<Self> {
        Some(Self::default())
    }

    fn from_object(lease: &Lease) -> Result<Self, InvalidRedLease> {
        let annotation = |name: &str| {
            lease
                .metadata
                .annotations
                .as_ref()
                .and_then(|all| all.get(name))
        };
        let spec = lease.spec.clone().unwrap_or_default();
        let shown = spec.holder_identity.filter(|identity| !identity.is_empty());
        let written = spec.renew_time.map(|MicroTime(time)| time);
        let text = annotation(names::REDLOCK).ok_or(InvalidRedLease::Foreign)?;
        let annotation_state: LeaseAnnotation = serde_json::from_str(text)?;
        let token = annotation(names::FENCING_TOKEN).map(|token| token.parse::<u64>());
        let token = token.transpose()?;
        // client-go keeps annotations and replaces the spec. So the holder is a client of this
        // crate only if it matches the annotation.
        let ours = format!("_{}", annotation_state.claim);
        let holder = shown.map(|shown| match shown.strip_suffix(&ours) {
            Some(identity) if !annotation_state.claim.is_empty() => {
                let ttl = Duration::from_millis(annotation_state.ttl_millis);
                Holder {
                    claim: annotation_state.claim,
                    identity: identity.to_owned(),
                    ttl,
                    renewals: annotation_state.renewals,
                }
            }
            _ => Holder {
                claim: String::new(),
                identity: shown,
                ttl: foreign_ttl(spec.lease_duration_seconds),
                renewals: 0,
            },
        });
        within_limits(Self {
            joined: token.is_some(),
            token: token.unwrap_or_default(),
            longest: Duration::from_millis(annotation_state.longest_millis),
            holder,
            written,
        })
    }

    fn to_object(&self, mut metadata: ObjectMeta) -> Lease {
        let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        let holder = self.holder.as_ref();
        let annotation_state = LeaseAnnotation {
            claim: holder.map_or_default(|holder| holder.claim.clone()),
            renewals: holder.map_or_default(|holder| holder.renewals),
            ttl_millis: holder.map_or_default(|holder| millis(holder.ttl)),
            longest_millis: millis(self.longest),
        };
        let annotations = metadata.annotations.get_or_insert_default();
        // This type always serializes.
        annotations.insert(
            names::REDLOCK.to_owned(),
            serde_json::to_string(&annotation_state).unwrap_or_default(),
        );
        if self.joined {
            annotations.insert(names::FENCING_TOKEN.to_owned(), self.token.to_string());
        }
        let seconds = holder.map_or(1, |holder| whole_seconds(holder.ttl));
        let spec = LeaseSpec {
            // An empty string means a free Lease, also to client-go.
            holder_identity: Some(holder.map_or_default(identity)),
            lease_duration_seconds: Some(seconds),
            renew_time: self.written.map(MicroTime),
            ..LeaseSpec::default()
        };
        Lease {
            metadata,
            spec: Some(spec),
        }
    }
}

/// Rejects what no client writes. One member's token and longest TTL spread to all others.
fn within_limits(state: MemberState) -> Result<MemberState, InvalidRedLease> {
    let out_of_range = match &state.holder {
        _ if state.token >= HIGHEST_TOKEN => "token",
        _ if state.longest > LONGEST_TTL => "longest TTL",
        Some(holder) if holder.identity.len() + holder.claim.len() > LONGEST_HOLDER => {
            "holder's length"
        }
        Some(Holder { claim, ttl, .. })
            if !claim.is_empty() && !(SHORTEST_TTL..=LONGEST_TTL).contains(ttl) =>
        {
            "holder's TTL"
        }
        _ => return Ok(state),
    };
    Err(InvalidRedLease::Range(out_of_range))
}

fn identity(holder: &Holder) -> String {
    if holder.claim.is_empty() {
        holder.identity.clone()
    } else {
        format!("{}_{}", holder.identity, holder.claim)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lock::micros;
    use jiff::Timestamp;

    fn held() -> MemberState {
        let ttl = Duration::from_millis(1_500);
        let holder = Holder {
            claim: "c1".into(),
            identity: "web_0".into(),
            ttl,
            renewals: 3,
        };
        MemberState {
            holder: Some(holder),
            token: 8,
            written: Some(micros(Timestamp::now())),
            ..MemberState::default().join(7, Duration::from_secs(20))
        }
    }

    #[test]
    fn state_survives_a_round_trip_through_the_lease() {
        let held = held();
        let lease = held.to_object(ObjectMeta::default());
        assert_eq!(MemberState::from_object(&lease).unwrap(), held);
        let free = held.release("c1").unwrap();
        assert_eq!(
            MemberState::from_object(&free.to_object(lease.metadata)).unwrap(),
            free
        );
    }

    #[test]
    fn a_placeholder_takes_no_part() {
        let placeholder = MemberState {
            written: held().written,
            ..MemberState::default()
        };
        let lease = placeholder.to_object(ObjectMeta::default());
        assert_eq!(MemberState::from_object(&lease).unwrap(), placeholder);
    }

    #[test]
    fn a_holder_that_ignores_the_annotation_is_foreign() {
        let mut lease = held().to_object(ObjectMeta::default());
        if let Some(spec) = &mut lease.spec {
            (spec.holder_identity, spec.lease_duration_seconds) =
                (Some("manager".into()), Some(10));
        }
        let holder = MemberState::from_object(&lease).unwrap().holder.unwrap();
        assert_eq!(
            (holder.claim.as_str(), holder.identity.as_str(), holder.ttl),
            ("", "manager", Duration::from_secs(10))
        );
    }

    #[test]
    fn a_foreign_holder_without_a_ttl_gets_one() {
        let mut lease = held().to_object(ObjectMeta::default());
        let spec = lease.spec.insert(LeaseSpec::default());
        spec.holder_identity = Some("manager".into());
        let holder = MemberState::from_object(&lease).unwrap().holder.unwrap();
        assert_eq!(holder.ttl, Duration::from_secs(15));
    }

    #[test]
    fn redlock_states_beyond_the_limits_are_rejected() {
        let changes: [fn(&mut MemberState); 5] = [
            |state| state.token = u64::MAX,
            |state| state.longest = Duration::MAX,
            |state| state.holder.as_mut().unwrap().ttl = Duration::MAX,
            |state| state.holder.as_mut().unwrap().ttl = Duration::ZERO,
            |state| state.holder.as_mut().unwrap().identity = "x".repeat(LONGEST_HOLDER),
        ];
        for change in changes {
            let mut state = held();
            change(&mut state);
            let read = MemberState::from_object(&state.to_object(ObjectMeta::default()));
            assert!(matches!(read, Err(InvalidRedLease::Range(_))), "{read:?}");
        }
    }

    #[test]
    fn leases_of_other_programs_are_rejected() {
        let error = MemberState::from_object(&Lease::default()).unwrap_err();
        assert!(matches!(error, InvalidRedLease::Foreign), "{error}");
    }
}
