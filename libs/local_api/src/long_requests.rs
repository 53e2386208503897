//! Keeps connections free for short requests, such as renewals. Of the requests that last, a wait
//! for a message loses nothing when it ends early, so those make room for all others.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::oneshot;

/// One in this many connections stays free.
const RESERVE: usize = 8;

/// The requests that keep a connection for long. Clones share them.
#[derive(Clone)]
pub struct LongRequests(Arc<Mutex<State>>);

struct State {
    connections: usize,
    /// The number of streams and of waits for locks.
    kept: usize,
    /// The waits for messages by their queue's name, oldest first.
    receivers: Vec<(String, oneshot::Sender<()>)>,
}

/// Counts a request that is never ended early.
pub struct Kept(LongRequests);

impl Drop for Kept {
    fn drop(&mut self) {
        self.0.0.lock().kept -= 1;
    }
}

impl LongRequests {
    pub fn new(connections: u16) -> Self {
        Self(Arc::new(Mutex::new(State {
            connections: connections.into(),
            kept: 0,
            receivers: Vec::new(),
        })))
    }

    /// Counts a stream, or a wait for a lock.
    pub fn keep(&self) -> Kept {
        let mut state = self.0.lock();
        state.kept += 1;
        state.make_room();
        Kept(self.clone())
    }

    /// Counts a wait for a message. The result completes when the wait must end.
    pub fn receiver(&self, queue: &str) -> oneshot::Receiver<()> {
        let (end, ended) = oneshot::channel();
        let mut state = self.0.lock();
        state.receivers.push((queue.to_owned(), end));
        state.make_room();
        ended
    }
}

impl State {
    /// Ends the oldest waits of the queues with the most, so that no queue goes unserved.
    fn make_room(&mut self) {
        self.receivers.retain(|(_, end)| !end.is_closed());
        let reserve = self.connections.div_ceil(RESERVE);
        let room = self.connections.saturating_sub(reserve + self.kept);
        while self.receivers.len() > room.max(reserve) {
            let queues = || self.receivers.iter().map(|(queue, _)| queue);
            let waits = |queue: &String| queues().filter(|other| *other == queue).count();
            let fullest = queues().enumerate().rev().max_by_key(|(_, one)| waits(one));
            let index = fullest.map_or(0, |(index, _)| index);
            self.receivers.remove(index);
        }
    }
}

#[cfg(test)]
mod tests {
    use oneshot::error::TryRecvError;

    use super::*;

    fn ended(waits: &mut [oneshot::Receiver<()>]) -> Vec<usize> {
        let all = waits.iter_mut().map(oneshot::Receiver::try_recv);
        all.enumerate()
            .filter_map(|(index, got)| (got == Err(TryRecvError::Closed)).then_some(index))
            .collect()
    }

    #[test]
    fn the_fullest_queue_makes_room() {
        let all = LongRequests::new(8);
        let queues = ["rare", "busy", "busy", "busy", "busy", "busy", "busy"];
        let mut waits = Vec::from(queues.map(|queue| all.receiver(queue)));
        assert_eq!(ended(&mut waits), [0; 0]);
        waits.push(all.receiver("other"));
        assert_eq!(ended(&mut waits), [1]);
        let stream = all.keep();
        assert_eq!(ended(&mut waits), [1, 2]);
        drop(stream);
        waits.pop();
        waits.extend([all.receiver("a"), all.receiver("b")]);
        assert_eq!(ended(&mut waits), [1, 2], "both places are free again");
    }
}
