//! The claims of the enclosing `lock run` commands, so that none waits for itself.
//!
//! Only a claim that still holds the lock counts, since a background process keeps its environment
//! after its parent has released.

use quorate_coordination::{LockState, Mode};

/// The variable with the claims of all enclosing commands, separated by spaces.
pub const VARIABLE: &str = "QUORATE_CLAIMS";

/// The claims of the enclosing commands.
pub struct Enclosing(pub Vec<String>);

/// What the enclosing commands mean for a claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Nesting {
    /// Others can end its wait.
    Harmless,
    /// It shares the lock with them, unless a writer waits for them and is ahead in line.
    Shared,
    /// They keep it from ever being granted.
    Endless,
}

impl Enclosing {
    pub fn of_environment() -> Self {
        let claims = std::env::var(VARIABLE).unwrap_or_default();
        Self(claims.split_whitespace().map(str::to_owned).collect())
    }

    /// Returns the variable's value for a command that runs under this further claim.
    pub fn with(&self, claim: &str) -> String {
        let all: Vec<&str> = self.0.iter().map(String::as_str).chain([claim]).collect();
        all.join(" ")
    }

    pub fn nesting(&self, state: &LockState, wanted: Mode) -> Nesting {
        let holders = self.0.iter().filter_map(|claim| state.holder(claim));
        let held: Vec<Mode> = holders.map(|holder| holder.claim.mode).collect();
        nesting(&held, wanted)
    }
}

fn nesting(held: &[Mode], wanted: Mode) -> Nesting {
    if held.is_empty() {
        return Nesting::Harmless;
    }
    match wanted {
        Mode::Shared if held.iter().all(|mode| *mode == Mode::Shared) => Nesting::Shared,
        Mode::Permits { take, of } => {
            // Any other mode takes the whole lock.
            let taken = held.iter().map(|mode| match *mode {
                Mode::Permits { take, of: all } if all == of => take,
                _ => of,
            });
            if taken.fold(take, u32::saturating_add) <= of {
                Nesting::Harmless
            } else {
                Nesting::Endless
            }
        }
        Mode::Shared | Mode::Exclusive => Nesting::Endless,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_wait_that_nobody_else_can_end_is_endless() {
        let (all, shared) = (Mode::Exclusive, Mode::Shared);
        let permits = |take, of| Mode::Permits { take, of };
        for (held, wanted, expected) in [
            (&[][..], all, Nesting::Harmless),
            (&[all], all, Nesting::Endless),
            (&[all], shared, Nesting::Endless),
            (&[shared], all, Nesting::Endless),
            (&[shared], permits(1, 3), Nesting::Endless),
            (&[shared, shared], shared, Nesting::Shared),
            (&[permits(1, 3)], permits(2, 3), Nesting::Harmless),
            (&[permits(1, 3); 2], permits(2, 3), Nesting::Endless),
            (&[permits(1, 3)], permits(1, 5), Nesting::Endless),
        ] {
            assert_eq!(nesting(held, wanted), expected, "{held:?} {wanted:?}");
        }
    }
}
