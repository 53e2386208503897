//! The *record* of a version of a pod template: a Secret with all its content.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::{Client, ResourceExt, api::ObjectMeta};
use quorate_client::ApiError;
use quorate_crds::{
    head::{Bundle, Head},
    names,
};
use quorate_judge::observed::TemplateVersion;
use quorate_resolve::workload::{Content, Source, Use, View, origin};

use super::copies::get;

/// The content of a version, and how its pods get it.
pub struct Record {
    /// The content.
    pub content: Head,
    /// How it fits the template.
    pub layout: Layout,
}

/// Where the sources of a template differ from those of its content.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Layout {
    /// For a source of the content, the name that the template gives it.
    pub renamed: BTreeMap<Source, Source>,
    /// The optional sources that the content lacks. Pods name a copy that never exists.
    pub absent: BTreeSet<Source>,
}

impl Layout {
    /// The layout of some content for a template, whose sources amount to `present` now.
    pub fn of(bundle: &Bundle, uses: &BTreeMap<Source, Use>, present: &Content) -> Self {
        let (view, mut layout) = (View::new(bundle, uses, present), Self::default());
        for source in view.sources() {
            let is_optional = uses.get(source).is_some_and(|usage| !usage.is_required);
            let is_read_directly = present.relayed.contains(source);
            match view.origin(source) {
                Some(name) if name != source => {
                    drop(layout.renamed.insert(name.clone(), source.clone()));
                }
                None if is_optional && !is_read_directly => {
                    layout.absent.insert(source.clone());
                }
                _ => {}
            }
        }
        layout
    }

    /// Maps each source of the template to its name in the content, or to null.
    fn to_text(&self) -> String {
        let renamed =
            (self.renamed.iter()).map(|(old, new)| (new.to_string(), Some(old.to_string())));
        let absent = self.absent.iter().map(|source| (source.to_string(), None));
        serde_json::json!(renamed.chain(absent).collect::<BTreeMap<_, _>>()).to_string()
    }

    fn from_text(text: &str) -> Self {
        let source = |text: &str| origin(text).map(|(source, _)| source);
        let all: BTreeMap<String, Option<String>> = serde_json::from_str(text).unwrap_or_default();
        let mut layout = Self::default();
        for (new, old) in all {
            match old {
                Some(old) => layout.renamed.extend(source(&old).zip(source(&new))),
                None => layout.absent.extend(source(&new)),
            }
        }
        layout
    }
}

impl Record {
    /// A record that is made now.
    pub fn new(bundle: Bundle, layout: Layout) -> Self {
        let content = Head::next(None, 1, bundle, Timestamp::now());
        Self { content, layout }
    }

    /// The Secret that stores it.
    pub fn to_secret(&self, metadata: ObjectMeta) -> Secret {
        let mut secret = self.content.to_version_secret(metadata);
        if self.layout != Layout::default() {
            (secret.annotations_mut()).insert(names::LAYOUT.to_owned(), self.layout.to_text());
        }
        secret
    }
}

/// The name of the record of a version.
pub fn name(version: &TemplateVersion) -> String {
    let name = format!("{:.200}", version.name);
    format!(
        "{}.quorate-v{}",
        name.trim_end_matches(['.', '-']),
        version.suffix()
    )
}

/// Reads and verifies the record of a version. Only the operator may write Secrets of its type.
pub async fn read(
    client: &Client,
    namespace: &str,
    version: &TemplateVersion,
) -> Result<Option<Record>, ApiError> {
    let secret: Option<Secret> = get(client, namespace, &name(version)).await?;
    let secret = secret.filter(|secret| secret.type_.as_deref() == Some(names::VERSION_TYPE));
    Ok(secret.and_then(|secret| {
        let layout = secret.annotations().get(names::LAYOUT);
        Some(Record {
            layout: layout.map_or_default(|text| Layout::from_text(text)),
            content: Head::from_secret(&secret).ok()?,
        })
    }))
}
