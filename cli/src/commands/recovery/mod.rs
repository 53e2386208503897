//! The commands for a cluster that was restored or rebuilt: `restore`, `start` and `repair`.

mod backup;
mod repair;
mod restore;
mod start;

use http::{HeaderMap, HeaderValue, Request};
use k8s_openapi::api::authentication::v1::SelfSubjectReview;
use kube::{Api, Client, api::PostParams, client::Body};
use tower::service_fn;

use super::watch::ConfigTarget;
use crate::{
    cluster::{Cluster, call},
    exit::{CliError, Result},
    options::{RecoveryCommand, RecoveryGroup, Target},
    printer::Printer,
};

/// The result of calls to the API server.
type Called<T> = std::result::Result<T, quorate_client::ApiError>;

/// Runs one of the commands.
///
/// # Errors
/// Fails when the input is invalid, or the API server fails or rejects a request.
pub async fn run(
    cluster: &Cluster,
    printer: Printer,
    target: &Target,
    command: &RecoveryCommand,
) -> Result {
    match command {
        RecoveryCommand::Restore(options) => {
            restore::run(cluster, printer, target.namespace.as_deref(), options).await
        }
        RecoveryCommand::Start(options) => {
            let config = ConfigTarget {
                cluster,
                printer,
                name: &options.name,
            };
            start::run(config, options.follow).await
        }
        RecoveryCommand::Repair(group) => repair::run(cluster, printer, group).await,
    }
}

/// Returns a client of the same user, who is also in the recovery group. The user keeps their own
/// groups, and so needs no rights from `system:masters`, which some platforms do not allow.
async fn join(cluster: &Cluster, group: &RecoveryGroup) -> Result<Client> {
    let client = cluster.client.clone();
    let reviews: Api<SelfSubjectReview> = Api::all(client.clone());
    let (params, question) = (PostParams::default(), SelfSubjectReview::default());
    let review = call("ask who you are", reviews.create(&params, &question)).await?;
    let user = review.status.and_then(|status| status.user_info);
    let user = user.unwrap_or_default();
    let groups = user.groups.unwrap_or_default();
    if groups.contains(&group.recovery_group) {
        return Ok(client);
    }
    let value = |text: &str| {
        HeaderValue::from_str(text)
            .map_err(|_| CliError::new(format!("{text:?} cannot be impersonated")))
    };
    let mut headers = HeaderMap::new();
    let name = user.username.unwrap_or_default();
    headers.insert("impersonate-user", value(&name)?);
    for group in groups.iter().chain([&group.recovery_group]) {
        headers.append("impersonate-group", value(group)?);
    }
    let service = service_fn(move |mut request: Request<Body>| {
        request.headers_mut().extend(headers.clone());
        let client = client.clone();
        async move { client.send(request).await }
    });
    Ok(Client::new(service, &cluster.namespace))
}
