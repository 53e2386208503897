//! A cache of handles. That of a counter or queue combines the writes of concurrent callers. That
//! of a lock knows since when a holder is silent, which no single short request can observe.

use parking_lot::Mutex;

/// The most handles by default. The least recently used ones are dropped first.
const MAX_HANDLES: usize = 32;

/// Handles by name, the least recently used first, and the most that are kept.
pub struct HandleCache<H>(Mutex<Vec<(String, H)>>, usize);

impl<H> Default for HandleCache<H> {
    fn default() -> Self {
        Self::with_room(MAX_HANDLES)
    }
}

impl<H> HandleCache<H> {
    /// Creates a cache for this many handles.
    pub fn with_room(handles: usize) -> Self {
        Self(Mutex::default(), handles)
    }
}

impl<H: Clone> HandleCache<H> {
    /// Returns the handle of this name, which `make` creates if there is none.
    ///
    /// # Errors
    /// The error of `make`.
    pub fn get<E>(&self, name: &str, make: impl FnOnce() -> Result<H, E>) -> Result<H, E> {
        let mut handles = self.0.lock();
        let handle = match handles.iter().position(|(known, _)| known == name) {
            Some(index) => handles.remove(index).1,
            None => make()?,
        };
        if handles.len() >= self.1 {
            handles.remove(0);
        }
        handles.push((name.to_owned(), handle.clone()));
        Ok(handle)
    }

    /// Returns the handle of this name, if there is one.
    pub fn find(&self, name: &str) -> Option<H> {
        self.get(name, || Err(())).ok()
    }

    /// Removes the handle of this name.
    pub fn remove(&self, name: &str) {
        self.0.lock().retain(|(known, _)| known != name);
    }

    /// Removes all handles, and returns them.
    pub fn drain(&self) -> impl Iterator<Item = H> + use<H> {
        let handles = std::mem::take(&mut *self.0.lock());
        handles.into_iter().map(|(_, handle)| handle)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_least_recently_used_handle_is_dropped() {
        let (handles, mut made) = (HandleCache::default(), 0_usize);
        let mut get = |name: &str| {
            handles.get(name, || {
                made += 1;
                Ok::<_, ()>(made)
            })
        };
        assert_eq!((get("a"), get("b"), get("a")), (Ok(1), Ok(2), Ok(1)));
        for n in 0..MAX_HANDLES - 1 {
            get(&format!("c{n}")).unwrap();
        }
        assert_eq!(get("a"), Ok(1), "used after b");
        assert_eq!(get("b"), Ok(MAX_HANDLES + 2), "made again");
        assert_eq!(handles.get("x", || Err::<usize, _>("no")), Err("no"));
    }
}
