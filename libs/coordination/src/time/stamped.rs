//! Clock stamps of writes: a write's stamps are above those of the state it replaces.

use crate::{Session, Stamp, Step};

/// The stamps of a write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Stamps {
    /// The Lamport clock's stamp.
    pub lamport: i64,
    /// The hybrid logical clock's stamp.
    pub hlc: Stamp,
}

/// A state with the stamps of its last write.
pub trait Stamped {
    /// Returns the stamps of the last write.
    fn stamps(&self) -> Stamps;

    /// Sets the stamps of a write.
    fn stamp(&mut self, stamps: Stamps);
}

impl Session {
    /// Records the stamps of a state that was read, so that later stamps are above them.
    pub(crate) fn adopt(&self, Stamps { lamport, hlc }: Stamps) {
        self.lamport.observe(lamport);
        // A stamp too far ahead is ignored.
        let _ = self.hlc.observe(hlc, self.clock.wall());
    }

    /// Adds stamps to a step from `state`. Records the stamps of `state` first, so that the step's
    /// are above them.
    #[must_use]
    pub fn stamped<S: Stamped, O>(&self, state: &S, step: Step<S, O>) -> Step<S, O> {
        let before = state.stamps();
        match step {
            Step::Write(mut next, outcome) => {
                self.lamport.observe(before.lamport);
                let wall = self.clock.wall();
                next.stamp(Stamps {
                    lamport: self.lamport.tick_above(before.lamport),
                    hlc: self.hlc.above(before.hlc, wall),
                });
                Step::Write(next, outcome)
            }
            Step::Answer(answer) => {
                self.adopt(before);
                Step::Answer(answer)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Stamped for Stamps {
        fn stamps(&self) -> Stamps {
            *self
        }

        fn stamp(&mut self, stamps: Stamps) {
            *self = stamps;
        }
    }

    #[test]
    fn writes_are_stamped_above_all_states_seen() {
        let (one, other) = (Session::new("one").unwrap(), Session::new("other").unwrap());
        let write = |session: &Session, from: &Stamps| match session
            .stamped(from, Step::Write(*from, ()))
        {
            Step::Write(next, ()) => next,
            Step::Answer(()) => panic!("it writes"),
        };
        let nothing = Stamps::default();
        let first = (0..3).fold(nothing, |last, _| write(&one, &last));
        assert_eq!(other.stamped(&first, Step::Answer(())), Step::Answer(()));
        let elsewhere = write(&other, &nothing);
        assert!(
            elsewhere.lamport > first.lamport && elsewhere.hlc > first.hlc,
            "{elsewhere:?} after {first:?}"
        );
        let next = write(&one, &elsewhere);
        assert!(
            next.lamport > elsewhere.lamport && next.hlc > elsewhere.hlc,
            "{next:?} after {elsewhere:?}"
        );
    }
}
