//! Holds back content that other clusters have decided on, if this cluster's validation forbids it.

use std::sync::Arc;

use quorate_crds::DistributedConfig;
use quorate_judge::{
    Key,
    decide::Desired,
    observed::{HeadSnapshot, ObservedHead},
};
use quorate_resolve::{Problem, ProblemKind, Problems, change};

use super::{
    RunError,
    hold::{Screening, is_new},
    resolve::resolve,
};
use crate::agreement::Checks;

impl Screening<'_> {
    /// Returns the decided content, or why this cluster does not publish it.
    pub async fn agreed(
        mut self,
        snapshot: &HeadSnapshot,
        desired: Desired,
    ) -> Result<Result<Desired, Problems>, RunError> {
        let published = match &snapshot.observed {
            ObservedHead::Owned(published) => Some(published),
            _ => None,
        };
        // Content with inputs comes from this cluster's layers, and was checked with them.
        if desired.inputs.is_some()
            || self.config.spec.validation.is_none()
            || self.config.spec.pin.is_some()
            || published.is_some_and(|published| !is_new(&desired, &published.head))
        {
            return Ok(Ok(desired));
        }
        let own = Checks::of(&self.config.spec, true);
        let passed = self.operator.agreements.checks(&Key::of(&**self.config));
        let mut config = DistributedConfig::clone(self.config);
        if let (Some(passed), Some(validation)) = (&passed, &mut config.spec.validation) {
            if passed.value == own.value {
                (validation.schema, validation.rules) = (None, Vec::new());
            }
            if passed.transitions == own.transitions {
                validation.transitions.clear();
            }
        }
        let name = published.map(|published| change::name(&published.head.hash, &desired.hash));
        let name = name.filter(|name| !change::is_allowed(&config, name));
        let old = match published {
            Some(published) if name.is_some() && !change::transitions(&config.spec).is_empty() => {
                Some(self.published_files(published).await?)
            }
            _ => None,
        };
        self.sources.content.agreed = Some(Arc::new(desired.bundle.clone()));
        let config = Arc::new(config);
        let mut problems = match resolve(self.operator, &config, &self.sources, old).await? {
            Err(problems) => problems.0,
            Ok((_, notes)) if notes.warnings.is_empty() => return Ok(Ok(desired)),
            // An older operator does not say what it has checked, and an upgrade must not stop it.
            Ok((_, notes)) if passed.is_none() => {
                let warnings = notes.warnings.iter().map(ToString::to_string);
                self.findings.warnings.extend(warnings);
                return Ok(Ok(desired));
            }
            Ok((_, notes)) => notes.warnings,
        };
        for problem in &mut problems {
            match problem.kind {
                ProblemKind::Warning => problem.kind = ProblemKind::ValidationFailed,
                ProblemKind::TransitionDenied => self.findings.denied.clone_from(&name),
                _ => {}
            }
        }
        let kind = problems
            .first()
            .map_or(ProblemKind::ValidationFailed, |first| first.kind);
        let reason = "the ClusterQuorum has decided on content that this cluster's spec.validation \
                      does not admit: change the layers in any cluster, and give all clusters the \
                      same validation";
        problems.insert(0, Problem::new(kind, reason));
        Ok(Err(Problems(problems)))
    }
}
