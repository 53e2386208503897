//! Measures what rollbacks and further tries have cost a scenario.

use std::{collections::BTreeMap, fmt, time::Duration};

use crate::{
    history::{History, Moment},
    invariants::End,
    scenario::Scenario,
};

/// The figures of one scenario, or the sums of several.
#[derive(Debug, Default, PartialEq)]
pub struct Tries {
    /// How often each reason has brought a change back.
    reasons: BTreeMap<String, usize>,
    /// The time with bad settings, summed over the pods.
    on_bad_settings: Duration,
    /// For each good change that has reached all pods, the time since it was written.
    arrivals: Vec<Duration>,
}

impl Tries {
    pub fn of(scenario: &Scenario, history: &History) -> Self {
        let moments = history.protected.between(history.began, history.ended);
        let mut all: Vec<_> = (moments.iter())
            .filter_map(|moment| moment.status.last_try.as_ref())
            .collect();
        all.sort();
        all.dedup();
        let mut reasons = BTreeMap::new();
        for (_, reason) in all {
            *reasons.entry(reason.clone()).or_default() += 1;
        }
        let flawed = |moment: &Moment| moment.live_pods().filter(|pod| pod.has_flaw()).count();
        let most = moments.iter().map(flawed).max().unwrap_or_default();
        let time_with = |pods| history.time_with(&history.protected, |at| flawed(at) >= pods);
        Self {
            reasons,
            on_bad_settings: (1..=most).map(time_with).sum(),
            arrivals: arrival(scenario, history).into_iter().collect(),
        }
    }

    pub fn add(mut self, other: Self) -> Self {
        for (reason, count) in other.reasons {
            *self.reasons.entry(reason).or_default() += count;
        }
        self.on_bad_settings += other.on_bad_settings;
        self.arrivals.extend(other.arrivals);
        self
    }
}

/// The time from the write of the newest content until all pods have it for good.
fn arrival(scenario: &Scenario, history: &History) -> Option<Duration> {
    let end = End::of(scenario, history);
    let later = history.occurrences.iter().rev();
    let write = later.take_while(|one| one.content == end.newest).last()?;
    let has_it = |moment: &&Moment| {
        let mut pods = moment.live_pods().peekable();
        pods.peek().is_some() && pods.all(|pod| pod.content == Some(end.newest))
    };
    let moments = history.protected.between(write.at, history.ended);
    let first = moments.iter().rev().take_while(has_it).last()?;
    let is_good_change = first.at > write.at && end.is_well_on_newest(end.protected);
    is_good_change.then(|| first.at.saturating_sub(write.at))
}

impl fmt::Display for Tries {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.on_bad_settings.as_secs();
        write!(to, "further tries {:?}; ", self.reasons)?;
        write!(to, "{seconds} pod-seconds on bad settings")?;
        let mut arrivals = self.arrivals.clone();
        arrivals.sort();
        match (arrivals.get(arrivals.len() / 2), arrivals.last()) {
            (Some(median), Some(longest)) => write!(
                to,
                "; good changes arrived after {median:.0?} (median), and {longest:.0?} at most"
            ),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        history::Activity::Ready,
        invariants::tests::{BAD, OLD, history, moment, scenario},
        scenario::{Content, Strategy},
        time::seconds,
    };

    #[test]
    fn each_try_counts_once_and_each_pod_by_its_time() {
        let new = Content { settings: 7, ..OLD };
        let mut moments = [
            moment(1, &[(Ready, BAD), (Ready, BAD)], ""),
            moment(3, &[(Ready, BAD), (Ready, OLD)], ""),
            moment(4, &[(Ready, new), (Ready, OLD)], ""),
            moment(9, &[(Ready, new), (Ready, new)], ""),
        ];
        for moment in &mut moments[2..] {
            moment.status.last_try = Some(("noon".into(), "PauseOver".into()));
        }
        let mut history = history(new, &moments, &[]);
        history.occurrences[0].at = seconds(2);
        let expected = Tries {
            reasons: [("PauseOver".into(), 1)].into(),
            on_bad_settings: seconds(5),
            arrivals: vec![seconds(7)],
        };
        assert_eq!(Tries::of(&scenario(Strategy::Surge), &history), expected);
    }
}
