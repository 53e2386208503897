//! The programs that follow a config and say what they made of each revision.
//!
//! A subscriber counts while its stream of events is open. Its verdict names content by hash, so a
//! late one is never taken for that of other files. A program may crash on a revision, so if the
//! last subscriber leaves without a verdict on new content, that is a refusal until the next one
//! joins.

use std::{collections::BTreeMap, fmt, future::pending, sync::Arc, time::Duration};

use tokio::{
    sync::watch,
    time::{Instant, sleep_until},
};

/// How long a verdict waits for the next subscriber, after the last one has left.
pub const GRACE: Duration = Duration::from_secs(30);

/// Why content was refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The subscriber gave this text, which may quote the files.
    Said(String),
    /// The last subscriber left without a verdict.
    Ended,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Said(text) => write!(f, "the program refused: {text}"),
            Self::Ended => f.write_str("the program ended before it had taken the files"),
        }
    }
}

/// What a subscriber made of some content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verdict {
    /// The hash of the content.
    pub hash: String,
    /// Why it was refused, if it was.
    pub refusal: Option<Refusal>,
}

#[derive(Default)]
struct Config {
    /// The hash of the content that the pod has now.
    active: Option<String>,
    /// The hash of the first content, or of the last one that passed.
    settled: Option<String>,
    /// The hash of the last content that a subscriber accepted while the pod had it.
    accepted: Option<String>,
    /// The last verdict of each subscriber.
    connected: BTreeMap<String, Option<Verdict>>,
    /// Until when a subscriber is expected to return.
    expected_until: Option<Instant>,
    /// The refusal of a subscriber that has left.
    left_behind: Option<Verdict>,
}

impl Config {
    fn is_followed(&self) -> bool {
        !self.connected.is_empty() || self.expected_until > Some(Instant::now())
    }

    fn is_accepted(&self) -> bool {
        self.accepted.is_some() && self.accepted == self.active
    }

    /// Keeps an acceptance of the active content beyond the end of its subscriber.
    fn note_acceptance(&mut self) {
        let mut given = self.connected.values().flatten();
        if given.any(|one| one.refusal.is_none() && Some(&one.hash) == self.active.as_ref()) {
            self.accepted.clone_from(&self.active);
        }
    }

    /// Returns the result for the active content, or `None` while a verdict is due.
    fn result(&self) -> Option<Result<(), Refusal>> {
        let is_current = |verdict: &&Verdict| Some(&verdict.hash) == self.active.as_ref();
        let given = || self.connected.values().flatten().filter(is_current);
        let mut all = given().chain(self.left_behind.iter().filter(is_current));
        if let Some(refusal) = all.find_map(|verdict| verdict.refusal.clone()) {
            return Some(Err(refusal));
        }
        let is_complete = !self.connected.is_empty() && given().count() == self.connected.len();
        (is_complete || !self.is_followed()).then_some(Ok(()))
    }

    /// Removes a subscriber. Returns whether it was connected.
    fn leave(&mut self, id: &str, is_orderly: bool) -> bool {
        let Some(last) = self.connected.remove(id) else {
            return false;
        };
        let refusal = match (last, &self.active) {
            (Some(last), _) if last.refusal.is_some() => Some(last),
            _ if is_orderly => None,
            (Some(last), Some(active)) if last.hash == *active => None,
            // A child that follows the config beside its parent may end at any time.
            _ if !self.connected.is_empty() => None,
            (_, active) => active.clone().map(|hash| Verdict {
                hash,
                refusal: Some(Refusal::Ended),
            }),
        };
        if let Some(refusal) = refusal.filter(|one| Some(&one.hash) != self.settled.as_ref()) {
            self.left_behind = Some(refusal);
        }
        self.expected_until = Some(Instant::now() + GRACE);
        true
    }
}

/// The subscribers of all configs. Clones share them.
#[derive(Clone, Default)]
pub struct Subscribers(Arc<watch::Sender<BTreeMap<String, Config>>>);

/// Keeps a subscriber connected.
pub(crate) struct Subscription {
    all: Subscribers,
    config: String,
    id: String,
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.all
            .change(&self.config, |own| own.leave(&self.id, false));
    }
}

impl Subscribers {
    /// Returns whether the config has a subscriber, or one is expected to return.
    #[must_use]
    pub fn is_followed(&self, config: &str) -> bool {
        self.0.borrow().get(config).is_some_and(Config::is_followed)
    }

    /// Returns whether a subscriber has accepted the content that the pod has.
    #[must_use]
    pub fn is_accepted(&self, config: &str) -> bool {
        self.0.borrow().get(config).is_some_and(Config::is_accepted)
    }

    /// Waits until a subscriber has accepted other content than that with the hash `known`, and
    /// returns its hash.
    pub async fn next_accepted(&self, config: &str, known: Option<String>) -> Option<String> {
        let accepted = |all: &BTreeMap<String, Config>| all.get(config)?.accepted.clone();
        let mut changes = self.0.subscribe();
        let changed = changes.wait_for(|all| accepted(all) != known).await;
        changed.ok().and_then(|all| accepted(&all))
    }

    /// Expects the subscribers of an earlier process to return.
    pub fn expect(&self, config: &str) {
        self.change(config, |own| {
            own.expected_until = Some(Instant::now() + GRACE);
        });
    }

    /// Waits until the config has a subscriber.
    pub async fn joined(&self, config: &str) {
        let has_one = |all: &BTreeMap<String, Config>| {
            all.get(config).is_some_and(|own| !own.connected.is_empty())
        };
        // `self` owns the sender, so the channel stays open.
        let _ = self.0.subscribe().wait_for(has_one).await;
    }

    /// Waits until all subscribers have taken the content that the pod has at that time.
    ///
    /// # Errors
    /// The reason of one that has refused it.
    pub async fn verdict(&self, config: &str) -> Result<(), Refusal> {
        let mut changes = self.0.subscribe();
        loop {
            let (mut result, mut until) = (Some(Ok(())), None);
            self.0.send_if_modified(|all| {
                if let Some(own) = all.get_mut(config) {
                    result = own.result();
                    until = own.expected_until.filter(|_| own.connected.is_empty());
                    if result == Some(Ok(())) {
                        own.settled.clone_from(&own.active);
                    }
                }
                false
            });
            if let Some(result) = result {
                return result;
            }
            let given_up = async {
                match until {
                    Some(until) => sleep_until(until).await,
                    None => pending().await,
                }
            };
            tokio::select! {
                _ = changes.changed() => {}
                () = given_up => {}
            }
        }
    }

    /// Notes the content that the pod has now.
    pub(crate) fn switched(&self, config: &str, hash: &str) {
        self.change(config, |own| {
            own.active = Some(hash.to_owned());
            own.settled.get_or_insert_with(|| hash.to_owned());
        });
    }

    /// Adds a subscriber, unless the config has one with this id.
    pub(crate) fn join(&self, config: String, id: String) -> Option<Subscription> {
        let is_new = self.change(&config, |own| {
            let is_new = !own.connected.contains_key(&id);
            if is_new {
                own.connected.insert(id.clone(), None);
                own.left_behind = None;
            }
            is_new
        });
        is_new.then(|| Subscription {
            all: self.clone(),
            config,
            id,
        })
    }

    /// Records a verdict. Returns whether its subscriber is connected.
    pub(crate) fn answer(&self, config: &str, id: &str, verdict: Verdict) -> bool {
        self.change(config, |own| {
            let last = own.connected.get_mut(id);
            last.map(|last| *last = Some(verdict)).is_some()
        })
    }

    /// Removes a subscriber that has not crashed. Returns whether it was connected.
    pub(crate) fn withdraw(&self, config: &str, id: &str) -> bool {
        self.change(config, |own| own.leave(id, true))
    }

    fn change<T: Default>(&self, config: &str, change: impl FnOnce(&mut Config) -> T) -> T {
        let mut result = T::default();
        self.0.send_modify(|all| {
            let own = all.entry(config.to_owned()).or_default();
            result = change(own);
            own.note_acceptance();
        });
        result
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    /// Returns the subscribers of a pod that has just switched from `old` to `new`.
    fn after_a_change<const N: usize>(ids: [&str; N]) -> (Subscribers, [Subscription; N]) {
        let all = Subscribers::default();
        all.switched("web", "old");
        let joined = ids.map(|id| all.join("web".into(), id.into()).unwrap());
        for id in ids {
            say(&all, id, "old", None);
        }
        all.switched("web", "new");
        (all, joined)
    }

    fn say(all: &Subscribers, id: &str, hash: &str, refusal: Option<&str>) {
        let (hash, refusal) = (
            hash.to_owned(),
            refusal.map(|text| Refusal::Said(text.into())),
        );
        assert!(all.answer("web", id, Verdict { hash, refusal }));
    }

    fn now(all: &Subscribers) -> Option<Result<(), Refusal>> {
        all.verdict("web").now_or_never()
    }

    #[tokio::test]
    async fn content_passes_when_all_have_taken_it() {
        assert_eq!(now(&after_a_change([]).0), Some(Ok(())));
        let (all, _joined) = after_a_change(["a", "b"]);
        assert!(all.join("web".into(), "a".into()).is_none());
        say(&all, "a", "new", None);
        assert_eq!(now(&all), None, "b has only taken other content");
        say(&all, "b", "new", None);
        assert_eq!(now(&all), Some(Ok(())));
    }

    #[tokio::test]
    async fn one_refusal_counts_for_its_content_only() {
        let (all, _joined) = after_a_change(["a", "b"]);
        say(&all, "a", "new", Some("no"));
        assert_eq!(now(&all), Some(Err(Refusal::Said("no".into()))));
        all.switched("web", "old");
        assert_eq!(now(&all), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_crash_refuses_until_another_one_joins() {
        let (all, joined) = after_a_change(["a"]);
        drop(joined);
        assert_eq!(now(&all), Some(Err(Refusal::Ended)));
        all.switched("web", "old");
        let began = Instant::now();
        assert_eq!(all.verdict("web").await, Ok(()));
        assert_eq!(began.elapsed(), GRACE);
        all.switched("web", "new");
        assert!(now(&all).unwrap().is_err());
        let _next = all.join("web".into(), "b".into());
        say(&all, "b", "new", None);
        assert_eq!(now(&all), Some(Ok(())));
    }

    #[tokio::test]
    async fn an_orderly_end_refuses_nothing() {
        let (all, [a, b]) = after_a_change(["a", "b"]);
        drop(a);
        assert!(all.withdraw("web", "b"));
        drop(b);
        assert_eq!(now(&all), None, "the next one is expected");
    }

    #[tokio::test]
    async fn leaving_never_refuses_what_has_passed() {
        let (all, joined) = after_a_change(["a"]);
        say(&all, "a", "new", None);
        all.switched("web", "old");
        drop(joined);
        assert_eq!(now(&all), None);
    }
}
