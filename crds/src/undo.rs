//! Finds the revision that the pods had before the last change. The operator and the plugin both
//! ask here, so that `undo` means the same for configs and workloads.

use std::iter::successors;

/// A kept revision.
#[derive(Clone, Copy, Debug)]
pub struct Revision<'a> {
    /// Its number.
    pub number: i64,
    /// The hash of its content.
    pub hash: &'a str,
    /// The older revision whose content it has restored.
    pub restored: Option<i64>,
}

/// The revisions with other content that have led to the published one, newest first. `kept` has
/// the oldest first.
///
/// A rollback is no change, so the way leads on from the revision that it has restored. Take
/// `1:A 2:B 3:A 4:B 5:C`, where 3 has undone 2. The way from 5 is 4, 3, 1: it skips revision 2,
/// but not its content, which was brought back.
#[must_use]
pub fn way_back<'a>(published: Revision<'a>, kept: &[Revision<'a>]) -> Vec<Revision<'a>> {
    let older = |than: i64| {
        kept.iter()
            .rev()
            .filter(move |one| one.number < than)
            .copied()
    };
    let origin = |later: &Revision<'a>| {
        older(later.number).find(|one| later.restored.is_none_or(|source| one.number <= source))
    };
    let differs = |one: &Revision<'a>| one.hash != published.hash;
    let way: Vec<_> = successors(Some(published), origin)
        .filter(differs)
        .collect();
    if !way.is_empty() {
        return way;
    }
    // A pin of the oldest revision has skipped others, which were never taken back themselves.
    let was_taken_back = |one: &Revision<'a>| {
        let mut pairs = kept.iter().zip(kept.iter().skip(1));
        pairs.any(|(entry, next)| {
            entry.hash == one.hash && next.hash != one.hash && next.restored.is_some()
        })
    };
    let skipped = older(published.number).filter(|one| differs(one) && !was_taken_back(one));
    skipped.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each word is a content, followed by the revision that it restores.
    fn target(history: &str) -> Option<i64> {
        let kept = history.split(' ').zip(1..).map(|(word, number)| Revision {
            number,
            hash: &word[..1],
            restored: word[1..].parse().ok(),
        });
        let kept: Vec<_> = kept.collect();
        let way = way_back(*kept.last().unwrap(), &kept);
        way.first().map(|revision| revision.number)
    }

    #[test]
    fn undo_takes_back_the_last_change_and_no_more() {
        for (history, expected, story) in [
            ("A", None, "there is no change"),
            ("A B C", Some(2), "plain changes"),
            ("A B B", Some(1), "a release kept the content"),
            ("A B A1 B C", Some(4), "B was undone and brought back"),
            ("A B A1 C", Some(3), "B stays rejected"),
            ("A B A1", None, "B does not come back"),
            ("A B A1 A", None, "nor after a trial of A"),
            ("A B C B2", Some(1), "a second undo"),
            ("A B C B2 A1", None, "a third one does not go forward"),
            ("A B A1 B C B4", Some(3), "a second undo after a return"),
            ("A B B2", Some(1), "the published Secret was lost"),
            ("A B C A1", Some(2), "a pin has skipped B"),
        ] {
            assert_eq!(target(history), expected, "{story}");
        }
    }
}
