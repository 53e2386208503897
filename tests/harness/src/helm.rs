//! Helm and the chart.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Result, ensure};

use crate::{Cluster, cluster::root, tools};

/// Helm, with the permissions of a kubeconfig.
pub struct Helm {
    program: PathBuf,
    kubeconfig: Option<PathBuf>,
}

/// Returns the chart's folder.
#[must_use]
pub fn chart() -> PathBuf {
    root().join("charts/quorate")
}

impl Helm {
    /// Returns Helm, and builds it if necessary. Without a kubeconfig, it can only render and lint.
    ///
    /// # Errors
    /// When it cannot be built.
    pub fn new(kubeconfig: Option<&Path>) -> Result<Self> {
        Ok(Self {
            program: tools::built("hack/helm.sh", &[])?,
            kubeconfig: kubeconfig.map(Path::to_owned),
        })
    }

    /// Returns Helm 3, where [`Helm::new`] returns Helm 4.
    ///
    /// # Errors
    /// When it can be neither fetched nor built.
    pub fn version_3(kubeconfig: Option<&Path>) -> Result<Self> {
        Ok(Self {
            program: tools::built("hack/helm3.sh", &[])?,
            kubeconfig: kubeconfig.map(Path::to_owned),
        })
    }

    /// Returns the path of `helm`.
    #[must_use]
    pub fn program(&self) -> &Path {
        &self.program
    }

    /// Runs Helm and returns its output.
    ///
    /// # Errors
    /// When Helm fails, with its output.
    pub fn run(&self, arguments: &[&str]) -> Result<String> {
        let home = root().join("target/tools/helm");
        let mut command = Command::new(&self.program);
        // Isolates the test from the user's own Helm configuration.
        for (variable, folder) in [("CACHE", "cache"), ("CONFIG", "config"), ("DATA", "data")] {
            command.env(format!("HELM_{variable}_HOME"), home.join(folder));
        }
        command.env(
            "KUBECONFIG",
            self.kubeconfig.as_deref().unwrap_or(Path::new("/dev/null")),
        );
        let output = command.args(arguments).output()?;
        ensure!(
            output.status.success(),
            "helm {}: {}{}",
            arguments.join(" "),
            String::from_utf8_lossy(&output.stdout),
            String::from_utf8_lossy(&output.stderr).trim()
        );
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Renders the chart as release `quorate` in namespace `quorate-system`, with the objects of
    /// `helm test`.
    ///
    /// # Errors
    /// When the chart does not render.
    pub fn template(&self, arguments: &[&str]) -> Result<String> {
        let chart = chart().display().to_string();
        self.run(
            &[
                &[
                    "template",
                    "quorate",
                    &chart,
                    "--api-versions=v1/Pod",
                    "--namespace",
                    "quorate-system",
                ],
                arguments,
            ]
            .concat(),
        )
    }
}

/// Renders some templates of the chart, such as `operator-rbac`, with these arguments, and applies
/// them. Protection is off unless the arguments set it, as it is in an operator without options.
///
/// # Errors
/// When the templates do not render, or the API server rejects them.
pub fn apply(cluster: &Cluster, templates: &[&str], arguments: &[&str]) -> Result<()> {
    let options: Vec<String> = templates
        .iter()
        .flat_map(|name| ["-s".to_owned(), format!("templates/{name}.yaml")])
        .collect();
    let options: Vec<&str> = options.iter().map(String::as_str).collect();
    let file = cluster.folder().join("templates.yaml");
    fs::write(
        &file,
        Helm::new(None)?
            .template(&[&["--set=protection.enabled=false"], arguments, &options[..]].concat())?,
    )?;
    cluster
        .kubectl(&["apply", "-f", &file.display().to_string()])
        .map(drop)
}

/// Grants the operator, as service account `quorate-system:quorate-operator`, exactly the
/// permissions of the chart.
///
/// # Errors
/// As for [`apply`].
pub fn give_operator_rights(cluster: &Cluster, arguments: &[&str]) -> Result<()> {
    cluster.kubectl(&["create", "namespace", "quorate-system"])?;
    apply(
        cluster,
        &["operator-serviceaccount", "operator-rbac"],
        arguments,
    )
}
