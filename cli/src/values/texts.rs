//! What a comparison needs of a config's files besides their values. Pure.

use std::collections::BTreeMap;

use quorate_crds::{File, head::Head};
use serde_json::json;

use super::{copies, trace::Traced};

/// One file. Nothing in it is from a Secret.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FileText {
    /// How the file is made, and where it goes.
    pub definition: String,
    pub mode: Option<u32>,
    pub template: Option<String>,
    /// Whether the values are its own keys, and not the merged ones.
    pub is_copied: bool,
    /// Its text, if that is known and has no value from a Secret.
    pub content: Option<String>,
}

impl FileText {
    /// Its definition and its mode.
    pub fn settings(&self) -> String {
        let mode = self.mode.map(|mode| format!("mode: {mode:04o}\n"));
        self.definition.clone() + &mode.unwrap_or_default()
    }

    /// Its settings, followed by its template.
    pub fn recipe(&self) -> String {
        self.settings() + self.template.as_deref().unwrap_or_default()
    }
}

/// The published files or, without a head, the written ones.
pub fn of(traced: &Traced, head: Option<&Head>) -> BTreeMap<String, FileText> {
    let spec = &traced.config.spec;
    if spec.workload.is_some() {
        return of_workload(traced, head);
    }
    let written = traced.resolution.as_ref().ok();
    let bundle = head
        .map(|head| &head.bundle)
        .or(written.map(|of| &of.bundle));
    let is_whole = |path: &String| {
        head.is_some() || written.is_some_and(|of| !of.notes.partial_files.contains_key(path))
    };
    let mut all: BTreeMap<_, _> = (spec.files.iter())
        .map(|file| (file.path.clone(), declared(file)))
        .collect();
    let files = bundle.into_iter().flat_map(|bundle| &bundle.files);
    for (path, file) in files.filter(|(path, file)| !file.secret && is_whole(path)) {
        let copied = || FileText {
            mode: Some(file.mode),
            is_copied: true,
            ..FileText::default()
        };
        all.entry(path.clone()).or_insert_with(copied).content = Some(copies::as_text(&file.bytes));
    }
    for (path, file) in head.iter().flat_map(|head| &head.bundle.files) {
        // The spec may be newer than the revision.
        all.entry(path.clone()).or_default().mode = Some(file.mode);
    }
    all.retain(|path, _| head.is_none_or(|head| head.bundle.files.contains_key(path)));
    for (index, output) in spec.outputs.iter().enumerate() {
        let parts = json!({"kind": output.kind, "files": output.files, "variablesFrom": output.variables_from});
        let text = FileText {
            definition: format!("{parts:#}\n"),
            ..FileText::default()
        };
        all.insert(format!("spec.outputs[{index}]"), text);
    }
    all
}

/// The names of sources are left out, since environments may name them differently.
fn declared(file: &File) -> FileText {
    let kind = match (&file.config_map_key_ref, &file.secret_key_ref) {
        (_, Some(_)) => "copied from a Secret\n",
        _ => "",
    };
    let fields = [
        ("from", json!(file.from)),
        ("format", json!(file.format)),
        ("dialect", json!(file.dialect)),
        ("keyCase", json!(file.key_case)),
    ];
    let set = fields.into_iter().filter(|(_, value)| !value.is_null());
    let mut definition = kind.to_owned();
    definition.extend(set.map(|(name, value)| format!("{name}: {value}\n")));
    FileText {
        definition,
        mode: file.mode.map_or(Some(0o444), |mode| mode.try_into().ok()),
        template: file.template.clone(),
        is_copied: file.config_map_key_ref.is_some(),
        content: None,
    }
}

fn of_workload(traced: &Traced, head: Option<&Head>) -> BTreeMap<String, FileText> {
    let items = copies::contents(traced, head).unwrap_or_default().items;
    let files = items.into_iter().filter_map(|item| {
        let text = FileText {
            definition: format!("mounted at {}\n", item.path?),
            mode: None,
            template: None,
            is_copied: true,
            content: Some(copies::as_text(&item.bytes)),
        };
        Some((item.name, text))
    });
    files.collect()
}
