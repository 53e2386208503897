//! `version`: the versions of plugin, operators and Kubernetes.

use serde::Serialize;

use crate::{
    cluster::{Cluster, call},
    exit::{CliError, Exit, Result},
    format::{Fields, Style, printable},
    installation::{self, Operator, VERSION},
    options::Target,
    printer::{Printer, note},
};

#[derive(Serialize)]
struct Versions {
    plugin: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    kubernetes: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    operators: Vec<Operator>,
}

/// Runs the command. Prints what is known also if the cluster cannot be asked, as kubectl does.
///
/// # Errors
/// Fails when the API server fails, or no operator is installed.
pub async fn run(target: &Target, printer: Printer, client_only: bool) -> Result {
    let mut versions = Versions {
        plugin: VERSION,
        kubernetes: None,
        operators: Vec::new(),
    };
    let result = if client_only {
        Ok(Exit::Ok)
    } else {
        ask(target, &mut versions).await
    };
    printer.print(&versions, |style| text(style, &versions))?;
    for warning in versions.operators.iter().filter_map(Operator::skew) {
        note(&format!("warning: {warning}"));
    }
    if !versions.operators.iter().all(|of| of.is_verified) {
        note(
            "warning: operators are known only by labels that any tenant can set, because the \
             chart's policies and ClusterRoleBindings are missing or hidden from you",
        );
    }
    result
}

async fn ask(target: &Target, versions: &mut Versions) -> Result {
    let cluster = Cluster::connect(target)?;
    let server = call(
        "get the version of Kubernetes",
        cluster.client.apiserver_version(),
    )
    .await?;
    versions.kubernetes = Some(server.git_version);
    versions.operators = installation::operators(&cluster).await?;
    if versions.operators.is_empty() {
        return Err(CliError::not_found(
            "no Deployment of the operator exists: see docs/install.md",
        ));
    }
    Ok(Exit::Ok)
}

fn text(style: Style, versions: &Versions) -> String {
    let mut fields = Fields::default();
    fields.add("Plugin", versions.plugin);
    for Operator {
        namespace,
        name,
        version,
        image,
        ..
    } in &versions.operators
    {
        fields.add(
            "Operator",
            printable(&format!("{version} ({namespace}/{name}, {image})")),
        );
    }
    if let Some(kubernetes) = &versions.kubernetes {
        fields.add("Kubernetes", printable(kubernetes));
    }
    fields.text(style)
}
