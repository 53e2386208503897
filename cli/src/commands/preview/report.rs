//! The result of a preview, and its text. Pure.

use kube::ResourceExt;
use quorate_crds::DistributedConfig;
use serde::Serialize;

use super::pods::Stage;
use crate::{
    account::layout::{COLUMNS, wrap},
    difference::{FileChange, FileDiff, files_text},
    exit::Exit,
    format::{Style, Tone, printable},
};

#[derive(Serialize)]
pub struct Previews {
    pub configs: Vec<Preview>,
    /// Whether nothing was left unchecked.
    pub complete: bool,
    /// Which configs may be affected too, but could not be listed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unchecked: Vec<String>,
}

#[derive(Serialize)]
pub struct Preview {
    pub namespace: String,
    pub name: String,
    pub effect: Effect,
    pub message: String,
    pub files: Vec<FileDiff>,
    pub stages: Vec<Stage>,
    pub restarts: Vec<String>,
    /// What could not be checked for this config.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unchecked: Vec<String>,
    /// The message without the number of a revision, so that it fits all configs of a group.
    #[serde(skip)]
    pub outcome: String,
    /// The protected workload, by which people know this config.
    #[serde(skip)]
    workload: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Effect {
    Invalid,
    /// A source is unknown. The files show the differences of the known values.
    Unknown,
    /// The files differ, but stay as they are.
    Held,
    /// Published at once, whatever the strategy.
    Published,
    RolledOut,
    /// The revision stays, but an output or a container gets other files or variables.
    Remapped,
    Unchanged,
}

impl Previews {
    pub fn new(mut configs: Vec<Preview>, unchecked: Vec<String>) -> Self {
        let complete = unchecked.is_empty() && configs.iter().all(|of| of.unchecked.is_empty());
        if !complete {
            for preview in &mut configs {
                (preview.files).retain(|file| file.change != FileChange::Unchanged);
            }
        }
        Self {
            configs,
            complete,
            unchecked,
        }
    }

    pub fn exit(&self, has_exit_code: bool) -> Exit {
        let mut configs = self.configs.iter();
        if configs.clone().any(|of| of.effect == Effect::Invalid) {
            Exit::Failed
        } else if has_exit_code && configs.any(Preview::differs) {
            Exit::Different
        } else if has_exit_code && !self.complete {
            Exit::InProgress
        } else {
            Exit::Ok
        }
    }

    /// Several configs get a summary, and those with the same difference share one text.
    pub fn text(&self, style: Style) -> String {
        let mut sorted: Vec<_> = self.configs.iter().collect();
        sorted.sort_by_key(|preview| (preview.effect, !preview.differs()));
        let mut text = String::new();
        if sorted.len() > 1 {
            let alike = sorted.chunk_by(|a, b| a.words() == b.words());
            let counts = alike.map(|all| format!("{} {}", all.len(), all[0].words()));
            let counts = counts.collect::<Vec<_>>().join(", ");
            let summary = format!("{} {} are affected: {counts}", sorted.len(), noun(&sorted));
            text += &format!("{}\n", style.paint(Tone::Strong, &summary));
        }
        text += &unchecked_text(style, &self.unchecked);
        let mut groups: Vec<(String, Vec<&Preview>)> = Vec::new();
        for preview in sorted {
            let common = preview.common_text(style);
            match groups.iter_mut().find(|(other, _)| *other == common) {
                Some((_, members)) if !style.wide => members.push(preview),
                _ => groups.push((common, vec![preview])),
            }
        }
        for (common, members) in groups {
            if !text.is_empty() {
                text.push('\n');
            }
            text += &match members.as_slice() {
                [only] => only.text(style),
                _ => group_text(&common, &members),
            };
        }
        text
    }
}

/// What to call several of them.
fn noun(all: &[&Preview]) -> &'static str {
    if all.iter().all(|of| of.workload.is_some()) {
        "workloads"
    } else {
        "configs"
    }
}

fn group_text(common: &str, members: &[&Preview]) -> String {
    let (noun, names) = (noun(members), members.iter().map(|of| of.title()));
    let restarts = members.iter().flat_map(|of| {
        let workloads = of.restarts.iter();
        workloads.map(|workload| format!("{workload} in {}", of.namespace))
    });
    let list = |label: &str, items: Vec<String>| -> String {
        let lines = wrap(
            &printable(&format!("{label}: {}", items.join(", "))),
            COLUMNS,
        );
        let lines = lines.into_iter().filter(|_| !items.is_empty());
        lines.map(|line| line + "\n").collect()
    };
    format!(
        "{} {noun}: {common}{}{}",
        members.len(),
        list(noun, names.collect()),
        list("restarts", restarts.collect())
    )
}

fn unchecked_text(style: Style, reasons: &[String]) -> String {
    let line = |reason: &String| {
        style.paint(Tone::Busy, &printable(&format!("not checked: {reason}"))) + "\n"
    };
    reasons.iter().map(line).collect()
}

impl Preview {
    pub fn of(config: &DistributedConfig) -> Self {
        Self {
            namespace: config.namespace().unwrap_or_default(),
            name: config.name_any(),
            effect: Effect::Invalid,
            message: String::new(),
            files: Vec::new(),
            stages: Vec::new(),
            restarts: Vec::new(),
            unchecked: Vec::new(),
            outcome: String::new(),
            workload: (config.spec.workload.as_ref()).map(|of| of.reference().to_string()),
        }
    }

    fn title(&self) -> String {
        match &self.workload {
            Some(workload) => format!("{workload} in {}", self.namespace),
            None => format!("{}/{}", self.namespace, self.name),
        }
    }

    pub fn conclude(&mut self, effect: Effect, message: impl Into<String>) {
        (self.effect, self.message) = (effect, message.into());
        self.outcome.clone_from(&self.message);
    }

    /// Whether a difference is known.
    pub fn differs(&self) -> bool {
        match self.effect {
            Effect::Unchanged => false,
            Effect::Unknown => self
                .files
                .iter()
                .any(|file| file.change != FileChange::Unchanged),
            _ => true,
        }
    }

    /// How the summary counts it.
    fn words(&self) -> &'static str {
        match self.effect {
            Effect::Invalid => "would be invalid",
            Effect::Unknown if self.differs() => "would change as far as is known",
            Effect::Unknown => "could be checked only in part",
            Effect::Held => "would hold the change back",
            Effect::Published | Effect::RolledOut | Effect::Remapped => "would change",
            Effect::Unchanged => "would keep the same files",
        }
    }

    const fn tone(&self) -> Tone {
        match self.effect {
            Effect::Invalid => Tone::Bad,
            _ => Tone::Strong,
        }
    }

    /// What configs can have in common: the outcome and the changed lines, without the lines around
    /// them.
    fn common_text(&self, style: Style) -> String {
        let mut files = self.files.clone();
        files.retain(|file| file.change != FileChange::Unchanged);
        for diff in files.iter_mut().filter_map(|file| file.diff.as_mut()) {
            let lines = diff.split_inclusive('\n');
            *diff = lines.filter(|line| line.starts_with(['+', '-'])).collect();
        }
        format!(
            "{}\n{}{}",
            style.paint(self.tone(), &printable(&self.outcome)),
            files_text(style, &files),
            unchecked_text(style, &self.unchecked)
        )
    }

    fn text(&self, style: Style) -> String {
        let title = printable(&format!("{}: {}", self.title(), self.message));
        let stages: String = self.stages.iter().map(|stage| stage.text(style)).collect();
        let restarts = if self.restarts.is_empty() {
            String::new()
        } else {
            format!("restarts: {}\n", printable(&self.restarts.join(", ")))
        };
        format!(
            "{}\n{}{}{stages}{restarts}",
            style.paint(self.tone(), &title),
            files_text(style, &self.files),
            unchecked_text(style, &self.unchecked)
        )
    }
}
