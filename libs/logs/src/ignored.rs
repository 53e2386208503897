//! The lines that the owner of a workload expects.

use regex::RegexSet;

/// Matches the lines that contain one of some texts, in which `*` stands for any text.
#[derive(Clone, Debug, Default)]
pub struct Ignored(Option<RegexSet>);

impl Ignored {
    /// Leaves out a blank text, which would match every line.
    #[must_use]
    pub fn new(texts: &[String]) -> Self {
        let pattern = |text: &str| {
            let parts: Vec<_> = text.split('*').map(regex::escape).collect();
            parts.join(".*")
        };
        let texts = texts.iter().map(|text| text.trim());
        let patterns: Vec<_> = texts.filter(|text| !text.is_empty()).map(pattern).collect();
        Self(RegexSet::new(patterns).ok().filter(|set| !set.is_empty()))
    }

    /// Whether these texts match every line, so that no log needs to be read.
    #[must_use]
    pub fn is_everything(texts: &[String]) -> bool {
        texts.iter().any(|text| text.trim() == "*")
    }

    pub(crate) fn matches(&self, line: &str) -> bool {
        self.0.as_ref().is_some_and(|set| set.is_match(line))
    }
}
