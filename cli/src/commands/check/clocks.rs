//! Compares clocks with that of the API server. Bake times and deadlines begin by the clock of one
//! node, and may end by that of another.

use jiff::{SignedDuration, Timestamp, fmt::rfc2822::DateTimeParser};
use k8s_openapi::api::coordination::v1::Lease;
use kube::{Api, ResourceExt, api::ListParams, client::Body};
use quorate_client::ApiError;

use super::{Checked, Finding};
use crate::{
    cluster::{Cluster, call, list_readable},
    format::count,
};

/// The difference that the operator tolerates, in seconds.
pub(super) const MAX_SKEW: i64 = 10;

/// How far this machine is ahead of the API server at least, if a response has a date.
pub(super) struct Offset(Option<SignedDuration>);

pub(super) async fn read(cluster: &Cluster) -> Result<Offset, ApiError> {
    let mut request = http::Request::new(Body::empty());
    *request.uri_mut() = http::Uri::from_static("/version");
    let sent = Timestamp::now();
    let response = call(
        "get the time of the API server",
        cluster.client.send(request),
    )
    .await?;
    let date = response.headers().get(http::header::DATE);
    let date = date.and_then(|date| DateTimeParser::new().parse_timestamp(date).ok());
    // The time that the request took is no difference of clocks.
    Ok(Offset(date.map(|date| {
        date.max(sent).min(Timestamp::now()).duration_since(date)
    })))
}

impl Offset {
    /// The time of the API server.
    pub(super) fn now(&self) -> Timestamp {
        let now = Timestamp::now();
        now.checked_sub(self.0.unwrap_or_default()).unwrap_or(now)
    }

    pub(super) fn finding(&self) -> Finding {
        match self.0 {
            Some(offset) => compare("this machine", offset.as_secs()),
            None => Finding::Skipped("the responses of the API server have no date".into()),
        }
    }
}

/// The Lease of a node has the time of its last write by both clocks.
pub(super) async fn of_nodes(cluster: &Cluster) -> Checked {
    let api: Api<Lease> = Api::namespaced(cluster.client.clone(), "kube-node-lease");
    let leases = list_readable(&api, &ListParams::default()).await?;
    let offsets = leases.iter().filter_map(|lease| {
        let own = lease.spec.as_ref()?.renew_time.as_ref()?.0;
        let stored = lease
            .managed_fields()
            .iter()
            .filter_map(|entry| entry.time.as_ref())
            .max()?
            .0;
        Some((lease.name_any(), own.duration_since(stored).as_secs()))
    });
    Ok(match offsets.max_by_key(|(_, offset)| offset.abs()) {
        Some((node, offset)) => compare(
            &format!(
                "{node}, the furthest of {},",
                count(leases.len(), "node", "nodes")
            ),
            offset,
        ),
        None => Finding::Skipped("no node has a Lease".into()),
    })
}

fn compare(machine: &str, ahead: i64) -> Finding {
    if ahead.abs() <= MAX_SKEW {
        return Finding::Ok(format!(
            "{machine} is within {MAX_SKEW} s of the API server"
        ));
    }
    let side = if ahead > 0 { "ahead of" } else { "behind" };
    Finding::Warning(format!(
        "{machine} is {} s {side} the API server: synchronize the clocks",
        ahead.abs()
    ))
}
