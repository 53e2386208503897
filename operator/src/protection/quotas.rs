//! Reads how many more Secrets and ConfigMaps the quotas of a namespace allow.

use k8s_openapi::api::core::v1::{ResourceQuota, ResourceQuotaStatus};
use kube::{Api, Client, api::ListParams};
use quorate_client::ApiError;
use quorate_injection::quantity::thousandths;
use quorate_judge::observed::ObservedWorkload;

use crate::api::call;

/// The two kinds, in the order of every pair in this module.
pub const KINDS: [&str; 2] = ["Secrets", "ConfigMaps"];

/// The names under which a quota counts them.
const COUNTS: [[&str; 2]; 2] = [
    ["secrets", "count/secrets"],
    ["configmaps", "count/configmaps"],
];

/// What the tightest quota leaves of one kind.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Room {
    /// How many more objects it allows. That is negative if the namespace is beyond it.
    pub free: i64,
    /// The quota's name.
    pub quota: String,
}

impl Room {
    /// The room for Secrets and for ConfigMaps; `None` for a kind that no quota counts.
    pub async fn of_namespace(
        client: &Client,
        namespace: &str,
    ) -> Result<[Option<Self>; 2], ApiError> {
        let quotas = Api::<ResourceQuota>::namespaced(client.clone(), namespace);
        let (params, mut rooms) = (ListParams::default(), [None, None]);
        let listed = quorate_client::list(&quotas, &params, |raw| {
            let quota = raw.identity().name.clone().unwrap_or_default();
            let status = raw.parse().ok().and_then(|quota| quota.status);
            let status = status.unwrap_or_default();
            for (names, tightest) in COUNTS.iter().zip(&mut rooms) {
                let own = names.iter().filter_map(|name| {
                    let (free, quota) = (free(&status, name)?, quota.clone());
                    Some(Self { free, quota })
                });
                *tightest = own.chain(tightest.take()).min();
            }
        });
        let what = || format!("list the quotas of namespace {namespace}");
        call(what, listed).await?;
        Ok(rooms)
    }
}

/// How many Secrets and ConfigMaps a workload uses.
pub fn sources_of(workload: &ObservedWorkload) -> [i64; 2] {
    [true, false].map(|is_secret| {
        let sources = workload.uses.keys();
        let count = sources.filter(|of| of.is_secret == is_secret).count();
        i64::try_from(count).unwrap_or_default()
    })
}

fn free(status: &ResourceQuotaStatus, name: &str) -> Option<i64> {
    let [hard, used] = [&status.hard, &status.used].map(|all| number(&all.as_ref()?.get(name)?.0));
    Some(hard?.saturating_sub(used?))
}

/// Reads a count. The API server writes thousands with a suffix.
#[allow(
    clippy::cast_possible_truncation,
    reason = "the cast saturates, and counts are whole"
)]
fn number(quantity: &str) -> Option<i64> {
    Some((thousandths(quantity)? / 1e3) as i64)
}
