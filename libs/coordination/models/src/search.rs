//! The search of a model, as deep as `make test-all` or `make soak` wants it.

use std::{hash::Hash, time::Instant};

use stateright::{Checker, HasDiscoveries, Model};

/// Returns `MODEL_DEPTH`, the depth limit of a model that `make soak` searches further than usual.
pub fn soak_depth() -> Option<usize> {
    std::env::var("MODEL_DEPTH").ok()?.parse().ok()
}

/// Searches a model to this depth or until `finish_when`, breadth-first, and prints how far it
/// came.
pub fn search<M>(model: M, depth: usize, finish_when: HasDiscoveries) -> impl Checker<M>
where
    M: Model + Send + Sync + 'static,
    M::State: Clone + Hash + PartialEq + Send + Sync + 'static,
    M::Action: Clone + PartialEq,
{
    let began = Instant::now();
    let search = model.checker().threads(2).finish_when(finish_when);
    let checker = search.target_max_depth(depth).spawn_bfs().join();
    println!(
        "{} states, to a depth of {}, in {} ms",
        checker.unique_state_count(),
        checker.max_depth(),
        began.elapsed().as_millis()
    );
    checker
}
