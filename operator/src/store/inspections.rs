//! What comparing sources with published files needs beyond a single reconcile.

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
};

use parking_lot::Mutex;
use quorate_crds::Cause;
use quorate_judge::{Key, observed::HeadSnapshot};
use quorate_resolve::accidents::Survey;

use super::Store;

/// The limit for all surveys, in bytes. The oldest are dropped, and made again when needed.
const BUDGET: usize = 4 << 20;

/// The surveys of content, by its hash.
#[derive(Default)]
pub struct Surveys(Mutex<Cache>);

#[derive(Default)]
struct Cache {
    known: HashMap<String, Arc<Survey>>,
    order: VecDeque<String>,
    bytes: usize,
}

impl Surveys {
    /// The survey of the content with this hash.
    #[must_use]
    pub fn get(&self, hash: &str) -> Option<Arc<Survey>> {
        self.0.lock().known.get(hash).cloned()
    }

    /// Records a survey.
    pub fn keep(&self, hash: &str, survey: Survey) -> Arc<Survey> {
        let cache = &mut *self.0.lock();
        if let Some(known) = cache.known.get(hash) {
            return Arc::clone(known);
        }
        cache.bytes += survey.weight();
        while cache.bytes > BUDGET
            && let Some(oldest) = cache.order.pop_front()
        {
            cache.bytes -= cache.known.remove(&oldest).map_or(0, |old| old.weight());
        }
        let survey = Arc::new(survey);
        cache.order.push_back(hash.to_owned());
        cache.known.insert(hash.to_owned(), Arc::clone(&survey));
        survey
    }
}

impl Store {
    /// Records the versions of the sources that give the content with this hash. Only those of the
    /// content that may be or become the published one stay.
    pub fn keep_view(&self, key: &Key, snapshot: &HeadSnapshot, (hash, view): (&str, &Cause)) {
        let head = snapshot.head();
        let good = head.and_then(|head| snapshot.log.get(&head.last_good?));
        let needed = [
            head.map(|head| &head.hash),
            good.map(|entry| &entry.hash),
            snapshot.active_rollout().map(|of| &of.proposal.hash),
        ];
        if let Some(entry) = self.lock().live_entry(key) {
            let is_needed = |other: &String| other != hash && needed.contains(&Some(other));
            entry.views.retain(|(other, _)| is_needed(other));
            entry.views.reserve_exact(1);
            entry.views.push((hash.to_owned(), view.clone()));
        }
    }

    /// The newest versions of the sources that have given the content with this hash.
    #[must_use]
    pub fn view_of(&self, key: &Key, hash: &str) -> Option<Cause> {
        let inner = self.lock();
        let mut views = inner.entries.get(key)?.views.iter();
        Some(views.find(|(other, _)| other == hash)?.1.clone())
    }
}
