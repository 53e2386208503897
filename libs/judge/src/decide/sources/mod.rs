//! Says which content the sources of a protected workload amount to.
//!
//! Each source is judged by itself. One that is *held* keeps its published content, beside which
//! the changes of the others are tried. Nobody wrote that combination, but a running pod has it on
//! plain Kubernetes too, and a canary judges it.
//!
//! | A source is held | Module |
//! |---|---|
//! | After its change was rolled back | [`rejected`] |
//! | While its release has yet to reach the workload, or has failed | [`deploy_tools`] |
//! | While another reader tries it first | [`turns`] |
//! | While it keeps changing | [`pace`] |

pub mod choose;
pub mod config_reader;
pub mod deploy_tools;
pub mod pace;
pub mod rejected;
pub mod selection;
pub mod turns;

use std::collections::{BTreeMap, BTreeSet};

use quorate_crds::head::Bundle;
use quorate_resolve::workload::{Content, Source, Use, View};

use crate::observed::peers::Reader;

/// Why the change of a source does not reach the pods.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Hold {
    /// It was rolled back.
    Rejected,
    /// It is missing, breaks a rule, or looks like an accident.
    Unfit,
    /// The release that wrote it has yet to reach the workload.
    PendingRelease,
    /// That release has failed.
    FailedRelease,
    /// This reader tries it first; `None` while the other readers are not known.
    Pioneer(Option<Reader>),
    /// The pods of this reader have failed with it.
    RejectedBy(Reader),
    /// It keeps changing, so the present trial ends first.
    Restless,
    /// No content is known to work with the pod spec, as after a restore or a release, and its
    /// first pods are about to show that theirs does.
    FirstPods,
    /// It would end serving pods while no content is known to work, so the user restarts them.
    NoWayBack,
    /// The status lists it as waiting. Admission runs in every replica, and knows no more than
    /// that.
    Reported,
}

impl Hold {
    /// Whether it lasts until a person acts.
    #[must_use]
    pub const fn is_lasting(&self) -> bool {
        matches!(
            self,
            Self::Rejected
                | Self::Unfit
                | Self::FailedRelease
                | Self::RejectedBy(_)
                | Self::NoWayBack
        )
    }
}

/// The sources that are held.
pub type Holds = BTreeMap<Source, Hold>;

/// The present sources beside an earlier content.
pub struct Comparison<'a> {
    /// What the sources amount to.
    pub content: &'a Content,
    uses: &'a BTreeMap<Source, Use>,
    earlier_bundle: &'a Bundle,
    present: View<'a>,
    earlier: View<'a>,
}

impl<'a> Comparison<'a> {
    /// Compares for the pods of a template that uses its sources in these ways.
    #[must_use]
    pub fn new(content: &'a Content, earlier: &'a Bundle, uses: &'a BTreeMap<Source, Use>) -> Self {
        Self {
            content,
            uses,
            earlier_bundle: earlier,
            present: View::new(&content.bundle, uses, content),
            earlier: View::new(earlier, uses, content),
        }
    }

    /// The sources in which pods would see a difference.
    pub fn changed(&self) -> impl Iterator<Item = &'a Source> {
        let all = self.present.sources();
        all.filter(|source| !self.present.agrees_with(&self.earlier, source))
    }

    /// Whether the contents differ at most in what no pod sees.
    #[must_use]
    pub fn is_alike(&self) -> bool {
        self.changed().next().is_none() && !self.earlier.has_surplus()
    }

    /// The keys of a source in which pods would see a difference.
    #[must_use]
    pub fn changed_keys(&self, source: &Source) -> BTreeSet<String> {
        self.present.changed_keys(&self.earlier, source)
    }

    /// The present content, without the changes of the sources that are held. If pods would see no
    /// difference, that is the earlier content itself.
    #[must_use]
    pub fn without(&self, is_held: impl Fn(&Source) -> bool) -> Bundle {
        let (held, free): (BTreeSet<_>, BTreeSet<_>) =
            self.changed().partition(|source| is_held(source));
        if free.is_empty() && !self.earlier.has_surplus() {
            return self.earlier_bundle.clone();
        }
        let files = self.present.sources().flat_map(|source| {
            let view = if held.contains(source) {
                &self.earlier
            } else {
                &self.present
            };
            view.files(source)
        });
        let mut bundle = Bundle {
            files: files.collect(),
            ..Bundle::default()
        };
        self.content.salting.apply(&mut bundle);
        bundle
    }
}
