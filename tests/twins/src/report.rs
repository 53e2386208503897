//! Judges a history, and prints it and the table of a run.

use std::time::Duration;

use crate::{
    exceptions::Exception,
    history::{History, Moment, PodView},
    invariants::{self, End, Invariant, Violation},
    known,
    scenario::{Content, Scenario},
    time::Time,
    tries::Tries,
};

pub struct Outcome {
    pub scenario: Scenario,
    pub history: History,
    pub findings: Vec<(Violation, Option<Exception>)>,
}

impl Outcome {
    pub fn judge(scenario: Scenario, history: History, compares_downtime: bool) -> Self {
        let is_checked = |violation: &Violation| {
            compares_downtime || !matches!(violation, Violation::DownLonger { .. })
        };
        let violations = invariants::violations(&scenario, &history).into_iter();
        let findings = violations.filter(is_checked).map(|violation| {
            let exception = Exception::find(&scenario, &history, &violation);
            (violation, exception)
        });
        Self {
            findings: findings.collect(),
            scenario,
            history,
        }
    }

    pub fn has_failed(&self) -> bool {
        let mut violations = self.violations();
        violations.any(|violation| !known::allows(self.scenario.seed, violation))
    }

    fn violations(&self) -> impl Iterator<Item = &Violation> {
        let open = self.findings.iter().filter(|(_, found)| found.is_none());
        open.map(|(violation, _)| violation)
    }

    fn tries(&self) -> Tries {
        Tries::of(&self.scenario, &self.history)
    }

    /// Returns the scenario with its events, and what was found.
    pub fn summary(&self) -> String {
        let (scenario, history) = (&self.scenario, &self.history);
        let [protected, plain] = [&history.protected, &history.plain]
            .map(|twin| invariants::downtime(scenario, history, twin));
        let took = history.ended.saturating_sub(history.began);
        let mut text = format!(
            "{scenario}  in {took:.0?}: down for {protected:.1?}, the twin for {plain:.1?}; \
             lag {:.1?}\n  {}\n",
            history.lag,
            self.tries()
        );
        for (violation, exception) in &self.findings {
            text += &match exception {
                Some(exception) => format!("  exception {exception:?}: {violation:.1?}\n"),
                None => format!("  VIOLATION {violation:.1?}\n"),
            };
        }
        text
    }

    /// Returns everything that was recorded, in the order of time.
    pub fn timeline(&self) -> String {
        let history = &self.history;
        let mut lines: Vec<(Time, String)> = Vec::new();
        for occurrence in &history.occurrences {
            let (event, content) = (occurrence.event, occurrence.content);
            lines.push((occurrence.at, format!("EVENT     {event:?}: {content}")));
        }
        for wait in &history.waits {
            let line = format!("TOOL      {:?}: {:?}", wait.purpose, wait.outcome);
            lines.push((wait.ended, line));
        }
        for ending in &history.endings {
            let line = format!("OPERATOR  {:?} of {}", ending.means, ending.pod);
            lines.push((ending.at, line));
        }
        for (name, twin) in [("protected", &history.protected), ("plain", &history.plain)] {
            for moment in twin.between(history.began, history.ended) {
                lines.push((moment.at, format!("{name:9} {}", describe(moment))));
            }
        }
        lines.sort_by_key(|(at, _)| *at);
        let mut text = format!("  0 s is {}\n", crate::time::text(history.began));
        for (at, line) in lines {
            let second = at.saturating_sub(history.began).as_secs_f64();
            text += &format!("{second:7.1} {line}\n");
        }
        text
    }

    fn end(&self) -> End<'_> {
        End::of(&self.scenario, &self.history)
    }

    fn breaks(&self, invariant: Invariant, is_excepted: bool) -> bool {
        self.findings.iter().any(|(violation, exception)| {
            violation.invariant() == invariant && exception.is_some() == is_excepted
        })
    }
}

fn describe(moment: &Moment) -> String {
    let pod = |pod: &PodView| {
        let name = pod.name.rsplit('-').next().unwrap_or_default();
        let mut text = format!("{name}:{:?}", pod.activity);
        text.extend(pod.content.map(|content| format!(" {content}")));
        text += &format!(" {}", pod.image);
        text.extend(pod.defect.map(|defect| format!(" bad {defect:?}")));
        text.extend(pod.fails_requests.then_some(" failing"));
        text.extend((pod.crashes > 0).then(|| format!(" x{}", pod.crashes)));
        text
    };
    let pods: Vec<String> = moment.pods.iter().map(pod).collect();
    let status = &moment.status;
    let mut text = format!("[{}]", pods.join(", "));
    text.extend((status.ready).map(|ready| format!(" Ready={ready} {}", status.reason)));
    text.extend(status.is_baking.then_some(", baking"));
    text.extend(status.has_unhealthy_pods.then_some(", unhealthy"));
    text
}

/// Returns the tables of a run in Markdown. Each number counts scenarios.
pub fn tables(outcomes: &[Outcome]) -> String {
    let count =
        |holds: &dyn Fn(&Outcome) -> bool| outcomes.iter().filter(|outcome| holds(outcome)).count();
    let ends_badly = |end: &End<'_>| end.newest.flaw.is_some();
    let ends_well =
        |end: &End<'_>| end.newest != Content::default() && end.is_well_on_newest(end.plain);
    let count_ends = |holds: &dyn Fn(&End<'_>) -> bool| count(&|outcome| holds(&outcome.end()));
    let mut text = format!(
        "| Scenarios | With a violation | Bad changes stopped | Good changes lost |\n\
         |---|---|---|---|\n| {} | {} | {} of {} | {} of {} |\n\n\
         | Invariant | Violations | Exceptions |\n|---|---|---|\n",
        outcomes.len(),
        count(&|outcome| outcome.violations().next().is_some()),
        count_ends(&|end| ends_badly(end) && end.is_rid_of_flaws(end.protected)),
        count_ends(&ends_badly),
        count_ends(&|end| ends_well(end) && !end.is_well_on_newest(end.protected)),
        count_ends(&ends_well),
    );
    for invariant in Invariant::ALL {
        let [violations, exceptions] = [false, true]
            .map(|is_excepted| count(&|outcome| outcome.breaks(invariant, is_excepted)));
        text += &format!("| {} | {violations} | {exceptions} |\n", invariant.title());
    }
    text += "\n| Exception | Scenarios |\n|---|---|\n";
    for exception in Exception::ALL {
        let scenarios =
            count(&|outcome| (outcome.findings.iter()).any(|(_, found)| *found == Some(exception)));
        text += &format!("| `{exception:?}` | {scenarios} |\n");
    }
    let lags = outcomes.iter().map(|outcome| outcome.history.lag);
    let lag = lags.max().unwrap_or(Duration::ZERO);
    let tries = (outcomes.iter().map(Outcome::tries)).fold(Tries::default(), Tries::add);
    text + &format!("\nIn all: {tries}.\nThe played pods were late by at most {lag:.1?}.\n")
}
