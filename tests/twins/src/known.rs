//! The seeds of known-seeds.txt, and the violations that each may have.

use crate::invariants::Violation;

const FILE: &str = include_str!("../known-seeds.txt");

/// Each seed with the names of its violations.
fn all() -> impl Iterator<Item = (u64, Vec<&'static str>)> {
    FILE.lines().filter_map(|line| {
        let mut words = line.split('#').next()?.split_whitespace();
        Some((words.next()?.parse().ok()?, words.collect()))
    })
}

pub fn seeds() -> Vec<u64> {
    all().map(|(seed, _)| seed).collect()
}

/// Whether the file names this kind of violation for the seed.
pub fn allows(seed: u64, violation: &Violation) -> bool {
    let text = format!("{violation:?}");
    let name = text.split(' ').next().unwrap_or_default();
    all().any(|(known, names)| known == seed && names.contains(&name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_may_have_only_its_own_violations() {
        let is_entry = |line: &&str| !line.is_empty() && !line.starts_with('#');
        assert_eq!(seeds().len(), FILE.lines().filter(is_entry).count());
        let excess = crate::time::seconds(1);
        assert!(allows(86150, &Violation::DownLonger { excess }));
        assert!(!allows(86150, &Violation::StaysDown));
        assert!(!allows(1, &Violation::DownLonger { excess }));
    }
}
