//! Who has last written an object, by the name of its field manager.

use std::fmt;

use jiff::Timestamp;

/// The last write of a source or of a pod template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LastWrite {
    /// Its time, by the API server's clock.
    pub at: Timestamp,
    /// Who made it.
    pub tool: Tool,
    /// The annotation `kubernetes.io/change-cause` that describes it.
    pub change_cause: Option<String>,
}

/// A program that writes objects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Tool {
    /// Helm, or a program with its library that keeps its name.
    Helm,
    /// Argo CD.
    ArgoCd,
    /// One of Flux's controllers.
    Flux,
    /// Any other, as its user would name it.
    Other(String),
}

impl Tool {
    /// The tool behind a field manager.
    #[must_use]
    pub fn of(manager: &str) -> Self {
        match manager {
            "helm-controller" | "kustomize-controller" => Self::Flux,
            _ if manager.starts_with("argocd") => Self::ArgoCd,
            _ if manager.starts_with("helm") => Self::Helm,
            "kubectl-client-side-apply" => Self::Other("kubectl apply".to_owned()),
            _ => Self::Other(format!("{manager:.64}").replacen("kubectl-", "kubectl ", 1)),
        }
    }
}

impl fmt::Display for Tool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Helm => "Helm",
            Self::ArgoCd => "Argo CD",
            Self::Flux => "Flux",
            Self::Other(name) => name,
        })
    }
}
