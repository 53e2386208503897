//! Checks that the operator's pods are as new as the chart, whose webhooks and CRDs expect that.

use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt, api::ListParams};

use super::{Checked, Finding};
use crate::{
    cluster::{Cluster, list_views},
    installation::{Operator, major_minor},
};

/// `answer` is the version that the operator's webhook has given.
pub(super) async fn check(cluster: &Cluster, operator: &Operator, answer: Option<&str>) -> Checked {
    let pods = Api::<Pod>::namespaced(cluster.client.clone(), &operator.namespace);
    let params = ListParams::default().labels("app.kubernetes.io/component=operator");
    let running_image = |pod: Pod| {
        let is_own = pod.name_any().starts_with(&operator.name);
        let is_running =
            pod.metadata.deletion_timestamp.is_none() && pod.status?.phase? == "Running";
        let mut containers = pod
            .spec
            .filter(|_| is_own && is_running)?
            .containers
            .into_iter();
        containers
            .find(|container| container.name == "operator")?
            .image
    };
    let mut images = match list_views(&pods, &params, running_image).await {
        Err(error) if error.code() == Some(403) => Vec::new(),
        listed => listed?.readable,
    };
    images.push(operator.image.clone());
    Ok(compare(&operator.version, answer, &images))
}

/// The program's own answer outweighs the tags of images, which anybody can choose.
fn compare(chart: &str, answer: Option<&str>, images: &[String]) -> Finding {
    let tagged = images.iter().filter(|image| !image.contains('@'));
    let tags = tagged.filter_map(|image| major_minor(image.rsplit_once(':')?.1));
    match answer.and_then(major_minor).or_else(|| tags.min()) {
        None => Finding::Skipped("the name of the operator's image shows no version".into()),
        Some((major, minor)) if Some((major, minor)) < major_minor(chart) => {
            Finding::Failed(format!(
                "the operator is {major}.{minor}, which is older than its chart {chart}: see whether its new pods start, and upgrade without --reuse-values and without an old image.tag or image.digest"
            ))
        }
        Some(_) => Finding::Ok(format!("the operator is as new as its chart {chart}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_operator_older_than_its_chart_fails() {
        for (answer, images, expected) in [
            (None, "example.com:5000/operator:0.10.0", "ok"),
            (None, "operator:v0.9.3", "failed"),
            (None, "operator:0.10.0 operator:0.9.0", "failed"),
            (None, "operator:0.9.0@sha256:12 operator:latest", "skipped"),
            (Some("0.1"), "operator:0.10.0", "failed"),
            (Some("0.1"), "operator@sha256:12", "failed"),
            (Some("0.10.0"), "operator:0.0.1", "ok"),
        ] {
            let images: Vec<_> = images.split(' ').map(str::to_owned).collect();
            let finding = serde_json::json!(compare("0.10.0", answer, &images));
            assert_eq!(finding["result"], expected, "{answer:?} {images:?}");
        }
    }
}
