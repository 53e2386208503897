//! Bounds the memory for the claims of each namespace. Claims beyond it expire by themselves.

use std::collections::HashMap;

use quorate_judge::Key;

/// The most weight of a namespace's Leases with claims: about 2,000 usual ones.
pub(super) const MAX_WEIGHT: usize = 8 << 20;

/// The weights of the Leases, by namespace and name.
#[derive(Default)]
pub(super) struct Allowance(HashMap<String, HashMap<String, usize>>);

impl Allowance {
    /// Charges a Lease to its namespace. Returns whether there is room for it.
    pub(super) fn admit(&mut self, lease: &Key, weight: usize) -> bool {
        let weights = self.0.entry(lease.namespace.clone()).or_default();
        weights.insert(lease.name.clone(), weight);
        let has_room = weights.values().sum::<usize>() <= MAX_WEIGHT;
        if !has_room {
            self.release(lease);
        }
        has_room
    }

    pub(super) fn release(&mut self, lease: &Key) {
        if let Some(weights) = self.0.get_mut(&lease.namespace) {
            weights.remove(&lease.name);
            if weights.is_empty() {
                self.0.remove(&lease.namespace);
            }
        }
    }

    /// Releases and returns all Leases of a namespace (`None` is all).
    pub(super) fn release_all(&mut self, scope: Option<&str>) -> Vec<Key> {
        let released = self
            .0
            .extract_if(|namespace, _| scope.is_none_or(|scope| scope == namespace));
        let keys = released.flat_map(|(namespace, weights)| {
            weights.into_keys().map(move |name| Key {
                namespace: namespace.clone(),
                name,
            })
        });
        keys.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_namespace_takes_no_room_from_another() {
        let key = |namespace: &str, name: &str| Key {
            namespace: namespace.into(),
            name: name.into(),
        };
        let mut allowance = Allowance::default();
        assert!(allowance.admit(&key("a", "x"), MAX_WEIGHT));
        assert!(!allowance.admit(&key("a", "y"), 1));
        assert!(allowance.admit(&key("a", "x"), MAX_WEIGHT), "a renewal");
        assert!(allowance.admit(&key("b", "y"), 1));
        assert_eq!(allowance.release_all(Some("a")), [key("a", "x")]);
        assert!(allowance.admit(&key("a", "y"), 1));
    }
}
