//! The variables in the query of a gate, and the mistakes in a rollout that let a bad change pass.

use crate::{Gate, PrometheusGate, Rollout, RolloutProblem};

impl PrometheusGate {
    /// As [`PODS`](Self::PODS), for the ready pods that lack the revision.
    pub const BASELINE_PODS: &str = "$QUORATE_BASELINE_PODS";

    /// Returns the query with `$NAME` in place of `${NAME}`, for both variables.
    #[must_use]
    pub fn plain_query(&self) -> String {
        self.query
            .replace("${QUORATE_PODS}", Self::PODS)
            .replace("${QUORATE_BASELINE_PODS}", Self::BASELINE_PODS)
    }

    /// Whether the query names the pods that lack the revision.
    #[must_use]
    pub fn names_baseline(&self) -> bool {
        self.plain_query().contains(Self::BASELINE_PODS)
    }

    /// Describes the first variable that cannot match the names of pods.
    #[must_use]
    pub fn doubt(&self) -> Option<String> {
        let query = self.plain_query();
        let unknown = |word: &str| {
            format!(
                "{word:.60} is not replaced, so it matches no pod: the variables are {} and {}",
                Self::PODS,
                Self::BASELINE_PODS
            )
        };
        let mut dollars = query.match_indices('$').map(|(at, _)| query.split_at(at));
        let misused = dollars.find_map(|(before, rest)| {
            let after = &rest[1..];
            let opened = after.trim_start_matches(['{', '(']);
            let name = word(opened);
            // The end of a regular expression, or a group in the replacement of `label_replace`.
            if !name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
                || query.contains(&format!("<{name}>"))
            {
                return None;
            }
            let brackets = 2 * (after.len() - opened.len());
            let written = rest.get(..=name.len() + brackets).unwrap_or(rest);
            if ![Self::PODS, Self::BASELINE_PODS].contains(&written) {
                return Some(unknown(written));
            }
            (!is_in_pattern(before)).then(|| {
                format!(
                    "{written} is a regular expression, so it matches no pod there: write pod=~\"{written}\""
                )
            })
        });
        misused.or_else(|| {
            let mut names = query.match_indices("QUORATE_");
            let (at, _) = names.find(|(at, _)| !query[..*at].ends_with('$'))?;
            Some(unknown(word(&query[at..])))
        })
    }
}

/// The name with which a text begins.
fn word(text: &str) -> &str {
    let mut words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    words.next().unwrap_or_default()
}

/// Whether a text ends within a string that is a regular expression: that of `=~` or `!~`, or an
/// argument of a function.
fn is_in_pattern(before: &str) -> bool {
    let (mut open, mut chars) = (None, before.char_indices());
    while let Some((at, c)) = chars.next() {
        match open {
            Some((_, quote)) if c == '\\' && quote != '`' => drop(chars.next()),
            Some((_, quote)) if c == quote => open = None,
            None if "\"'`".contains(c) => open = Some((at, c)),
            _ => {}
        }
    }
    open.is_some_and(|(at, _)| before[..at].trim_end().ends_with(['~', ',']))
}

impl Gate {
    /// Describes a variable of the gate that does not do what its author expects.
    #[must_use]
    pub fn doubt(&self) -> Option<String> {
        let http = self.http.iter();
        let mut texts = (http.flat_map(|http| http.path.iter().chain([&http.url])))
            .chain(self.prometheus.iter().map(|query| &query.url))
            .chain(self.headers.iter().flat_map(|headers| headers.values()));
        if texts.any(|text| text.contains("QUORATE_") && text.contains('$')) {
            return Some(
                "variables are replaced only in a query: to ask each pod, use http.port".into(),
            );
        }
        self.prometheus.as_ref()?.doubt()
    }
}

impl Rollout {
    /// Returns what is valid in the gates, but may let a bad change pass.
    #[must_use]
    pub fn doubts(&self) -> Vec<RolloutProblem> {
        let doubt = |(index, gate): (usize, &Gate)| {
            let reason = gate.doubt()?;
            Some(RolloutProblem::at(["gates", &index.to_string()], reason))
        };
        self.gates.iter().enumerate().filter_map(doubt).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_that_match_no_pod_are_found() {
        for (query, expected) in [
            (r#"e{pod=~"$QUORATE_PODS"}"#, ""),
            ("e{pod !~ '${QUORATE_PODS}|x', a='\\''}", ""),
            (r#"e{a="\"",pod=~`$QUORATE_BASELINE_PODS:.*$`}"#, ""),
            (r#"label_replace(e, "a", "$1 ${n}", "b", "(?P<n>.*)$")"#, ""),
            (r#"e{pod="$QUORATE_PODS"}"#, "write pod=~"),
            (r#"e{a=~"b",pod!="${QUORATE_PODS}"}"#, "write pod=~"),
            ("e{pod=~$QUORATE_BASELINE_PODS}", "write pod=~"),
            (r#"e{pod=~"$QUORATE_POD"}"#, "$QUORATE_POD is not"),
            (r#"e{pod=~"$QUORATE_PODS_OLD"}"#, "_OLD is not"),
            (r#"e{pod=~"$(QUORATE_PODS)"}"#, "$(QUORATE_PODS) is not"),
            (r#"e{pod=~"$quorate_pods"}"#, "$quorate_pods is not"),
            (r#"e{pod=~"{{ QUORATE_PODS }}"}"#, "QUORATE_PODS is not"),
            ("rate(e[$__interval])", "$__interval is not"),
            ("e{a='${é'} ${x", "${x is not"),
        ] {
            let gate = PrometheusGate {
                query: query.into(),
                ..PrometheusGate::default()
            };
            let found = gate.doubt().unwrap_or_default();
            assert!(found.contains(expected), "{query}: {found}");
            assert_eq!(found.is_empty(), expected.is_empty(), "{query}: {found}");
        }
        let rollout = "gates: [{name: a, http: {url: 'http://$QUORATE_PODS/'}}]";
        let doubts = serde_yaml::from_str::<Rollout>(rollout).unwrap().doubts();
        assert!(doubts[0].to_string().contains("gates[0]: variables are"));
    }
}
