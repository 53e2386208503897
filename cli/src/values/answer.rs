//! Reads all that `explain` shows of one config: the sources, the published revision, and the
//! revision on trial.

use std::sync::Arc;

use quorate_crds::{head::Head, names};

use super::{
    currency,
    explanation::{Explanation, explain},
    lookup,
    reader::{Published, read_head},
    stages,
    trace::Traced,
};
use crate::{
    cluster::Cluster,
    exit::{CliError, Result},
    observed, pointer, revision_store,
};

/// What the user's rights show of a config.
pub struct Answer {
    /// The sources, with the published files of shared configs.
    traced: Arc<Traced>,
    /// The sources, with what is written in shared configs.
    written: Arc<Traced>,
    published: Result<Published>,
    candidate: Option<Head>,
    /// Whether the operator has found that the sources give the published revision.
    is_confirmed: bool,
}

impl Answer {
    pub async fn read(cluster: &Cluster, name: &str) -> Result<Self> {
        let config = cluster.config(name).await?;
        let published = read_head(cluster, &config).await;
        let [traced, written] = Box::pin(super::trace_both(cluster, &config)).await?;
        let head = published.as_ref().ok().and_then(Published::head);
        // After the sources, so that it is false if one has changed before it was read.
        let is_confirmed = match head {
            Some(head) if config.spec.workload.is_none() && traced.unknown().is_empty() => {
                observed::gives(cluster, &config, head).await?
            }
            _ => false,
        };
        let mut candidate = None;
        if let Some(active) = head.and_then(|head| head.rollout_state.rollout.as_ref()) {
            let name = names::candidate_name(name);
            // The note names the trial also if its values cannot be read.
            let stored = revision_store::read(cluster, &config, &name, names::CANDIDATE_TYPE).await;
            candidate = (stored.ok().flatten()).filter(|of| of.hash == active.proposal.hash);
        }
        Ok(Self {
            traced,
            written,
            published,
            candidate,
            is_confirmed,
        })
    }

    /// Explains a key that is written as a pointer or with dots.
    pub fn of_key(&self, key: &str) -> Result<Explanation> {
        let tokens = pointer::tokens(key).map_err(|error| CliError::new(error.to_string()))?;
        let nested = pointer::of(&tokens);
        let mut all = self.below(&nested)?;
        if key.starts_with('/') {
            return Ok(all);
        }
        for other in lookup::pointers(&self.below("")?, key) {
            if other == nested {
                continue;
            }
            let more = self.below(&other)?;
            if all.keys.is_empty() {
                all.unknown = more.unknown;
            }
            all.keys.extend(more.keys);
            all.files.extend(more.files);
            all.copied_values.extend(more.copied_values);
            all.differences.extend(more.differences);
        }
        Ok(all)
    }

    /// Explains the values below a pointer.
    pub fn below(&self, prefix: &str) -> Result<Explanation> {
        let head = match &self.published {
            Ok(published) => published.head(),
            Err(damaged) => {
                let mut written = explain(&self.traced, None, prefix, false)?;
                written.published = false;
                written.note = Some(format!(
                    "these are the current layers, not what pods read: {damaged}"
                ));
                return Ok(written);
            }
        };
        if head.is_none() {
            return explain(&self.traced, None, prefix, false);
        }
        let mut all = explain(&self.traced, head, prefix, self.is_confirmed)?;
        let doubts = &self.written.doubts;
        let state = if doubts.is_empty() {
            currency::unfinished(&self.traced.config)
        } else {
            Some(doubts.join("; "))
        };
        let Some(state) = state else {
            return Ok(all);
        };
        let on_trial = self.candidate.as_ref();
        let on_trial = on_trial.and_then(|of| explain(&self.traced, Some(of), prefix, false).ok());
        let written = explain(&self.written, None, prefix, false).ok();
        all.differences = stages::divergences(&all, on_trial.as_ref(), written.as_ref());
        for key in &mut all.keys {
            let found = all.differences.binary_search_by(|of| of.key.cmp(&key.key));
            let own = found.ok().and_then(|index| all.differences.get(index));
            key.outdated = own.is_some_and(|of| of.written.is_some() && of.written != of.published);
        }
        let start = all.note.take();
        let start =
            start.unwrap_or_else(|| "these are the values of the published revision".into());
        all.note = Some(format!("{start}; {state}"));
        Ok(all)
    }
}
