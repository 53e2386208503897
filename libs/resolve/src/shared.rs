//! `configRef.file`: the published files of a config, as other configs read them.

use std::{cell::LazyCell, collections::BTreeSet, fmt, sync::Arc};

use quorate_crds::{ConfigRef, DistributedConfig, File, head::Head, names};
use serde::{Deserialize, Serialize};

use crate::{
    Bundle, Origin, Problem, ProblemKind, Resolution, SourceKind, SourceRef, Sources, Syntax, Tree,
    Value,
    files::syntax_of,
    graph,
    masked::MaskedFiles,
    parse::{self, Document},
    problem::invalid,
    unknown::Gap,
};

/// The most files on offer that a problem names.
const NAMED_FILES: usize = 8;

/// A reference to a file of another config.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SharedRef {
    /// The other config.
    pub config: SourceRef,
    /// The file's path.
    pub file: String,
    /// Whether it is read from the last revision that has passed its trial.
    pub waits: bool,
}

impl SharedRef {
    /// What a configRef of `user` reads, if it names a file.
    #[must_use]
    pub fn of(user: &DistributedConfig, target: &ConfigRef) -> Option<Self> {
        Some(Self {
            file: target.file.clone()?,
            config: graph::config_reference(user, target),
            waits: target.wait_for_rollout,
        })
    }

    /// The published Secret of the other config.
    #[must_use]
    pub fn secret(&self) -> SourceRef {
        let name = names::head_name(&self.config.name);
        SourceRef::new(SourceKind::Secret, &self.config.namespace, &name)
    }

    /// The problem while the other config has no files.
    #[must_use]
    pub fn unpublished(&self) -> Problem {
        let reason = format!(
            "{} has published nothing yet; its status says why",
            self.config
        );
        Problem::new(ProblemKind::SourceMissing, reason)
    }

    /// The problem while none of its revisions has passed.
    #[must_use]
    pub fn untried(&self) -> Problem {
        let reason = format!(
            "waitForRollout: no kept revision of {} has passed its trial; its status says why",
            self.config
        );
        Problem::new(ProblemKind::SourceMissing, reason)
    }

    /// Takes the file from a revision of its config.
    ///
    /// # Errors
    /// The revision does not offer it. The problem names those on offer.
    pub fn pick(
        &self,
        owner: &DistributedConfig,
        revision: &Bundle,
    ) -> Result<Arc<SharedFile>, Problem> {
        let masked = LazyCell::new(|| MaskedFiles::of(revision));
        let offered = |path: &String| {
            let (file, syntax) = (revision.files.get(path)?, declared_syntax(owner, path)?);
            // The spec may be newer than the revision, so it cannot vouch for a secret file.
            (!file.secret || masked.is_rendered(path)).then_some((file, syntax))
        };
        if let Some((file, syntax)) = offered(&self.file) {
            return Ok(Arc::new(SharedFile {
                is_json: syntax == Syntax::Json,
                is_secret: file.secret,
                text: String::from_utf8_lossy(&file.bytes).into_owned(),
                gaps: Vec::new(),
            }));
        }
        let others = revision.files.keys().filter(|path| offered(path).is_some());
        let others: Vec<_> = others.take(NAMED_FILES).map(String::as_str).collect();
        let advice = if others.is_empty() {
            "it offers none, so add one to its spec.files".to_owned()
        } else {
            format!("choose one that it offers: {}", others.join(", "))
        };
        Err(invalid(format!(
            "{} has published no YAML or JSON file {:?} that is rendered from its values; {advice}",
            self.config, self.file
        )))
    }

    /// Takes the file from what its config resolves to, which may lack unknown sources.
    ///
    /// # Errors
    /// Those of [`Self::pick`].
    pub fn pick_resolved(
        &self,
        owner: &DistributedConfig,
        resolved: &Resolution,
    ) -> Result<Arc<SharedFile>, Problem> {
        let gaps = resolved.notes.partial_files.get(&self.file);
        let is_on_offer = declared_syntax(owner, &self.file).is_some();
        let Some(gaps) = gaps.filter(|_| is_on_offer) else {
            return self.pick(owner, &resolved.bundle);
        };
        let known = self.pick(owner, &resolved.bundle);
        let mut file = Arc::unwrap_or_clone(known.unwrap_or_else(|_| self.unknown()));
        file.is_secret |= gaps.iter().any(|gap| gap.is_secret);
        file.gaps = (gaps.iter().cloned())
            .map(|gap| Gap {
                is_secret: file.is_secret,
                ..gap
            })
            .collect();
        Ok(Arc::new(file))
    }

    /// Stands for the file if nothing is known of it.
    #[must_use]
    pub fn unknown(&self) -> Arc<SharedFile> {
        Arc::new(SharedFile {
            is_json: true,
            is_secret: false,
            text: "{}".to_owned(),
            gaps: vec![Gap {
                source: self.config.clone(),
                at: Vec::new(),
                next_layer: 1,
                is_absent: false,
                is_secret: false,
            }],
        })
    }
}

fn declared_syntax(owner: &DistributedConfig, path: &str) -> Option<Syntax> {
    match owner.spec.files.iter().find(|file| file.path == path) {
        Some(file) => syntax_on_offer(file),
        // A change that removes the file may be held, or on trial.
        None if owner.spec.files_from.is_empty() => Syntax::of_extension(path).filter(is_on_offer),
        None => None,
    }
}

/// Only rendered values are on offer, because `sharedWith` does not cover copied keys.
pub(crate) fn syntax_on_offer(file: &File) -> Option<Syntax> {
    let is_rendered = file.template.is_none()
        && file.config_map_key_ref.is_none()
        && file.secret_key_ref.is_none();
    is_rendered.then(|| syntax_of(file)).filter(is_on_offer)
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "the signature of a filter"
)]
const fn is_on_offer(syntax: &Syntax) -> bool {
    matches!(syntax, Syntax::Yaml | Syntax::Json)
}

/// A published file of another config.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SharedFile {
    is_json: bool,
    /// Whether it has a value from a Secret.
    pub is_secret: bool,
    /// Its content.
    pub text: String,
    /// The places of the unknown layers whose values it lacks. A published file has none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) gaps: Vec<Gap>,
}

impl fmt::Debug for SharedFile {
    // The content is left out, as it may be secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SharedFile({} bytes)", self.text.len())
    }
}

impl SharedFile {
    /// Its value as a layer. A file does not say which of its keys and values are from a Secret, so
    /// all of them count as that if one is.
    pub(crate) fn tree(
        &self,
        reference: &SharedRef,
        is_placed: bool,
        keeps_spelling: bool,
    ) -> Result<Tree, Problem> {
        let SharedRef { config, file, .. } = reference;
        let syntax = if self.is_json {
            Syntax::Json
        } else {
            Syntax::Yaml
        };
        let (mut documents, _) =
            parse::documents(self.text.as_bytes(), syntax, true).map_err(|_| {
                invalid(format!(
                    "the published file {file:?} of {config} is not {}; correct that config",
                    syntax.name()
                ))
            })?;
        let Document { value, spelling } = documents.pop().unwrap_or_else(|| Value::Null.into());
        if !is_placed && !matches!(value, Value::Object(_)) {
            return Err(invalid(format!(
                "the file {file:?} of {config} is not an object; place it below one with `at`, such \
                 as /name"
            )));
        }
        let origin = Origin {
            layer: 0,
            secret: self.is_secret,
            is_flat: false,
            keeps_nulls: true,
        };
        let mut tree = Tree::patch(value, origin);
        if keeps_spelling {
            tree.spell(spelling, origin);
        }
        if self.is_secret {
            tree.mark_secret_keys();
        }
        Ok(tree)
    }
}

/// What a config has published.
#[derive(Debug)]
pub struct Publication {
    /// The published revision.
    pub head: Head,
    /// The files of [`Self::earlier_revision`], if the history has them.
    pub earlier: Option<Bundle>,
}

impl Publication {
    /// The revision that waiting users read, unless it is the published one.
    #[must_use]
    pub fn earlier_revision(head: &Head) -> Option<i64> {
        head.last_passed().filter(|passed| *passed != head.revision)
    }

    /// Whether the published revision has yet to pass its trial.
    #[must_use]
    pub fn is_on_trial(&self) -> bool {
        self.head.last_passed() != Some(self.head.revision)
    }

    /// The file that a reference reads. A first revision is handed out before it has passed, so
    /// that a new cluster can start. The caller keeps it from a config that has files already.
    ///
    /// # Errors
    /// Nothing has passed, or the file is not on offer.
    pub fn file(
        &self,
        owner: &DistributedConfig,
        reference: &SharedRef,
    ) -> Result<Arc<SharedFile>, Problem> {
        let newest = reference.pick(owner, &self.head.bundle);
        if !reference.waits || !self.is_on_trial() {
            return newest;
        }
        let is_first =
            self.head.previous_hash.is_none() && self.head.rollout_state.blamed.is_none();
        match self
            .earlier
            .as_ref()
            .map(|files| reference.pick(owner, files))
        {
            Some(Ok(passed)) => Ok(passed),
            None if is_first => newest,
            _ => newest.and(Err(reference.untried())),
        }
    }
}

/// The files of other configs that a config reads, as far as their owners exist and consent.
#[must_use]
pub fn wanted(root: &DistributedConfig, sources: &Sources) -> BTreeSet<SharedRef> {
    let mut wanted = BTreeSet::new();
    for user in graph::merged_configs(root, sources) {
        let named = user
            .spec
            .config_refs()
            .filter_map(|target| SharedRef::of(user, target));
        wanted.extend(named.filter(|reference| {
            (sources.config(&reference.config))
                .is_some_and(|owner| graph::is_shared_with(owner, user))
        }));
    }
    wanted
}
