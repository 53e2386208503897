//! Keeps a view of each object of a watch, and knows when these are incomplete or out of date.

use std::{collections::BTreeMap, mem::take, time::Duration};

use futures::{StreamExt, stream, stream::BoxStream};
use kube::{
    Api, Resource,
    api::ListParams,
    runtime::watcher::{Error, Event},
};
use quorate_client::{Backoff, Raw, random_seed, requested_delay};
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep};

use crate::listing::{describe, is_forbidden, is_rejection};

/// The most objects of one mirror.
const MAX_OBJECTS: usize = 20_000;
const FIRST_DELAY: Duration = Duration::from_secs(1);
const LONGEST_DELAY: Duration = Duration::from_secs(30);

/// The view of an object, the reason why it has none, or `None` if it is of no interest.
pub type Viewed<V> = Option<Result<V, String>>;

enum Update<V> {
    ListStarted,
    Listed(String, Viewed<V>),
    ListEnded,
    Changed(String, Viewed<V>),
    Failed(String),
}

pub struct Mirror<V> {
    updates: BoxStream<'static, Update<V>>,
    shown: Objects<V>,
    /// Replaces `shown` when its list is complete.
    listing: Objects<V>,
    error: Option<String>,
    is_listed: bool,
}

struct Objects<V> {
    by_name: BTreeMap<String, Result<V, String>>,
    has_overflowed: bool,
}

impl<V> Default for Objects<V> {
    fn default() -> Self {
        Self {
            by_name: BTreeMap::new(),
            has_overflowed: false,
        }
    }
}

impl<V> Objects<V> {
    fn set(&mut self, name: String, view: Viewed<V>) {
        self.by_name.remove(&name);
        self.by_name.extend(view.map(|view| (name, view)));
        if self.by_name.len() > MAX_OBJECTS {
            self.by_name.pop_last();
            self.has_overflowed = true;
        }
    }
}

impl<V: Send + 'static> Mirror<V> {
    pub fn watch<K>(
        api: Api<K>,
        params: ListParams,
        view: impl Fn(K) -> Viewed<V> + Send + 'static,
    ) -> Self
    where
        K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Send + 'static,
    {
        let updates = relisting(api, params).map(move |event| {
            let viewed = |raw: &Raw<K>| match raw.parse() {
                Ok(object) => view(object),
                Err(error) => Some(Err(format!("{} {error}", K::kind(&())))),
            };
            match event {
                Ok(Event::Init) => Update::ListStarted,
                Ok(Event::InitApply(raw)) => Update::Listed(raw.to_string(), viewed(&raw)),
                Ok(Event::InitDone) => Update::ListEnded,
                Ok(Event::Apply(raw)) => Update::Changed(raw.to_string(), viewed(&raw)),
                Ok(Event::Delete(raw)) => Update::Changed(raw.to_string(), None),
                Err(error) if is_forbidden(&error) => {
                    Update::Failed(format!("you may not list {}s", K::kind(&())))
                }
                Err(error) => Update::Failed(format!(
                    "{}s are missing or out of date: {}",
                    K::kind(&()),
                    describe(&error)
                )),
            }
        });
        Self::of(updates.boxed())
    }

    /// Returns a mirror that stays empty.
    pub fn empty() -> Self {
        Self {
            is_listed: true,
            ..Self::of(stream::pending().boxed())
        }
    }

    fn of(updates: BoxStream<'static, Update<V>>) -> Self {
        Self {
            updates,
            shown: Objects::default(),
            listing: Objects::default(),
            error: None,
            is_listed: false,
        }
    }

    /// Takes in the next event.
    pub async fn advance(&mut self) {
        match self.updates.next().await {
            Some(update) => self.apply(update),
            None => std::future::pending().await,
        }
    }

    fn apply(&mut self, update: Update<V>) {
        match update {
            Update::ListStarted => self.listing = Objects::default(),
            Update::Listed(name, view) => self.listing.set(name, view),
            Update::ListEnded => {
                self.shown = take(&mut self.listing);
                (self.error, self.is_listed) = (None, true);
            }
            Update::Changed(name, view) => self.shown.set(name, view),
            Update::Failed(error) => self.error = Some(error),
        }
    }

    /// Whether there is a list to show, or a reason why not.
    pub const fn is_settled(&self) -> bool {
        self.is_listed || self.error.is_some()
    }

    /// Returns the views, by namespace and name.
    pub fn views(&self) -> impl Iterator<Item = &V> {
        self.shown.by_name.values().flatten()
    }

    /// Says what the views lack.
    pub fn problems(&self) -> Vec<String> {
        let mut unreadable = self
            .shown
            .by_name
            .values()
            .filter_map(|view| view.as_ref().err());
        let unreadable = unreadable.next().map(|first| match unreadable.count() {
            0 => format!("not listed: {first}"),
            more => format!("not listed: {first} (and {more} more)"),
        });
        let overflow = self
            .shown
            .has_overflowed
            .then(|| format!("only {MAX_OBJECTS} objects of a kind are shown"));
        [self.error.clone(), unreadable, overflow]
            .into_iter()
            .flatten()
            .collect()
    }
}

/// Lists again after each error. A watch that only resumes gives no sign that the error is over.
fn relisting<K>(api: Api<K>, params: ListParams) -> BoxStream<'static, Result<Event<Raw<K>>, Error>>
where
    K: Resource + Clone + Send + 'static,
{
    let start = move |delay| {
        let events = quorate_client::watch(api.clone(), params.clone(), LONGEST_DELAY);
        let delayed = async move {
            sleep(delay).await;
            events
        };
        (
            stream::once(delayed).flatten().boxed(),
            Instant::now() + delay,
        )
    };
    let mut backoff = Backoff::new(FIRST_DELAY, LONGEST_DELAY, &random_seed());
    let (mut events, mut since) = start(Duration::ZERO);
    let relisting = stream::poll_fn(move |context| {
        events.poll_next_unpin(context).map_err(|error| {
            if since.elapsed() > LONGEST_DELAY {
                backoff.reset();
            }
            let delay = if is_rejection(&error) {
                LONGEST_DELAY
            } else {
                backoff.next_delay()
            };
            (events, since) = start(requested_delay(&error) + delay);
            error
        })
    });
    relisting.boxed()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_views_stay_marked_until_a_list_ends() {
        let mut mirror = Mirror::empty();
        mirror.apply(Update::Changed("deleted".into(), Some(Ok(1))));
        mirror.apply(Update::Listed("of a broken list".into(), Some(Ok(2))));
        mirror.apply(Update::Failed("lost".into()));
        mirror.apply(Update::ListStarted);
        mirror.apply(Update::Listed("new".into(), Some(Ok(3))));
        mirror.apply(Update::Listed("odd".into(), Some(Err("odd".into()))));
        assert!(mirror.views().eq(&[1]));
        assert_eq!(mirror.problems(), ["lost"]);
        mirror.apply(Update::ListEnded);
        assert!(mirror.views().eq(&[3]));
        assert_eq!(mirror.problems(), ["not listed: odd"]);
    }

    #[test]
    fn a_full_mirror_says_so() {
        let mut mirror = Mirror::empty();
        for number in 0..=MAX_OBJECTS {
            mirror.apply(Update::Changed(number.to_string(), Some(Ok(()))));
        }
        assert_eq!(
            (mirror.views().count(), mirror.problems().len()),
            (MAX_OBJECTS, 1)
        );
    }
}
