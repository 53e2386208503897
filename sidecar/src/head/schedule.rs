//! When a sidecar begins its next session. All sidecars lose their watches at the same moment when
//! an API server restarts, and must not return at the same moment.

use std::time::Duration;

use quorate_client::{Backoff, Jitter};

/// The limits of the first and of the longest delay after a failed session or read.
pub const BACKOFF: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(15));
/// The time over which sidecars return after their watches broke, unless they are very many.
const RETURN_WINDOW: Duration = Duration::from_millis(1500);
/// An API server closes a connection that has been idle for 90 s. Reads at this interval keep
/// theirs, even with jitter.
const KEEP_ALIVE: Duration = Duration::from_secs(80);

/// How a session ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionEnd {
    /// The watch broke before its time, as those of all other sidecars may have.
    Interrupted,
    /// No API server responded.
    Outage,
    /// The watch reached its time or was rejected, or this sidecar ended it.
    Other,
}

/// The delays between the sessions of one sidecar.
pub struct Schedule {
    backoff: Backoff,
    jitter: Jitter,
    window: Duration,
}

impl Schedule {
    pub fn new(seed: &str) -> Self {
        Self {
            backoff: Backoff::new(BACKOFF.0, BACKOFF.1, &format!("{seed}/sessions")),
            jitter: Jitter::new(&format!("{seed}/watches")),
            window: RETURN_WINDOW,
        }
    }

    /// Widens the window for a large fleet, whose head spreads reports over this time. A return
    /// only reads, and so needs less.
    pub fn spread_like_reports(&mut self, window: Duration) {
        self.window = (window / 4).clamp(self.window, BACKOFF.1);
    }

    /// Returns the length of the next watch: 6 to 18 minutes. It can be longer than other watches,
    /// because reads find out what it misses.
    pub fn watch_seconds(&mut self) -> u32 {
        4 * self.jitter.watch_seconds()
    }

    /// Returns the time until the next regular read. Reading a little early costs the API server
    /// less than a TLS handshake for each read.
    pub fn read_delay(&mut self, interval: Duration) -> Duration {
        let is_near = (KEEP_ALIVE..KEEP_ALIVE * 3 / 2).contains(&interval);
        self.jitter
            .apply(if is_near { KEEP_ALIVE } else { interval })
    }

    /// Returns the delay after a session. The window is within `read_interval`, so that it alone
    /// does not make the files stale.
    pub fn delay(
        &mut self,
        end: SessionEnd,
        lasted: Duration,
        read_interval: Duration,
    ) -> Duration {
        // A watch that ends at once, again and again, must not become a busy loop.
        if lasted > BACKOFF.1 {
            self.backoff.reset();
        }
        let window = self.window.min(read_interval);
        match end {
            SessionEnd::Interrupted => self.jitter.up_to(window).max(self.backoff.next_delay()),
            // A steady interval keeps the sidecars as evenly spread as the first delay left them.
            SessionEnd::Outage => window.saturating_sub(self.jitter.up_to(window / 10)),
            SessionEnd::Other => self.backoff.next_delay(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    /// The most of 5,000 sidecars that act within the same 100 ms.
    fn peak(mut time_of: impl FnMut(Schedule) -> Duration) -> usize {
        let mut counts = BTreeMap::new();
        for pod in 0..5000 {
            let time = time_of(Schedule::new(&format!("uid-{pod}/web")));
            *counts.entry(time.as_millis() / 100).or_default() += 1;
        }
        counts.into_values().max().unwrap()
    }

    /// When a sidecar is back, after a session ended at time 0 and the API server was down.
    fn return_time(schedule: &mut Schedule, end: SessionEnd, outage: Duration) -> Duration {
        let mut time = schedule.delay(end, MINUTE, MINUTE);
        while time < outage {
            time += schedule.delay(SessionEnd::Outage, Duration::ZERO, MINUTE);
        }
        assert!(time <= outage + schedule.window);
        time
    }

    #[test]
    fn sidecars_return_spread_after_a_restart() {
        // The report window of 5,000 pods on one config, and of as many on small configs.
        // Where first and second attempts overlap, up to twice the even share arrives.
        for (report_window, most) in [(22, 200), (0, 600)] {
            for outage in [0, 1, 4, 10, 60].map(Duration::from_secs) {
                let peak = peak(|mut pod| {
                    pod.spread_like_reports(Duration::from_secs(report_window));
                    return_time(&mut pod, SessionEnd::Interrupted, outage)
                });
                println!("outage of {outage:?}: at most {peak} of 5,000 in 100 ms");
                assert!(peak <= most, "{peak} after {outage:?}");
            }
        }
        // The control: back-off alone, while another API server is up.
        assert_eq!(
            peak(|mut pod| return_time(&mut pod, SessionEnd::Other, Duration::ZERO)),
            5000
        );
    }

    #[test]
    fn watches_that_begin_together_end_apart() {
        let peak = peak(|mut pod| Duration::from_secs(pod.watch_seconds().into()));
        assert!(peak <= 60, "{peak}");
    }

    #[test]
    fn a_short_max_age_shortens_the_window() {
        let (mut pod, second) = (Schedule::new("a"), Duration::from_secs(1));
        assert!((0..100).all(|_| pod.delay(SessionEnd::Interrupted, MINUTE, second) <= second));
    }

    #[test]
    fn a_server_that_responds_with_errors_is_spared() {
        let mut pod = Schedule::new("a");
        let delays = (0..20).map(|_| pod.delay(SessionEnd::Other, Duration::ZERO, MINUTE));
        assert!(delays.sum::<Duration>() > MINUTE);
    }
}
