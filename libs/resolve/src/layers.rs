//! Merges the layers of a config, and of the configs that it references, in order.

use std::{collections::BTreeMap, rc::Rc};

use kube::ResourceExt;
use quorate_crds::{ConfigRef, DistributedConfig, Layer, Types};

use crate::{
    Notes,
    compat::Rules,
    difference,
    document::{self, Typing},
    graph,
    limits::{MAX_CONFIGS, MAX_DEPTH, MAX_HOPS, MAX_LAYERS},
    overrides::{self, Overrides},
    pointer,
    problem::{Location, Observer, Problem, ProblemKind, Problems, invalid, missing},
    provenance::Merged,
    rules, schema,
    shared::SharedRef,
    sources::{SourceKind, SourceRef, Sources},
    tree::Tree,
    unknown::Gap,
    weight::{Budget, LimitError, Place},
};

/// Merges a config's layers. Referenced configs are validated, the root is not.
///
/// # Errors
/// The reason for every layer that cannot be used.
pub fn merge(root: &DistributedConfig, sources: &Sources) -> Result<Merged, Problems> {
    merge_observed(root, sources, &|_| {})
}

/// Like [`merge`], but also keeps what each layer has by itself.
///
/// # Errors
/// Those of [`merge`].
pub fn merge_with_patches(root: &DistributedConfig, sources: &Sources) -> Result<Merged, Problems> {
    merge_all(root, sources, &|_| {}, true)
}

pub fn merge_observed(
    root: &DistributedConfig,
    sources: &Sources,
    observer: Observer<'_>,
) -> Result<Merged, Problems> {
    merge_all(root, sources, observer, false)
}

fn merge_all(
    root: &DistributedConfig,
    sources: &Sources,
    observer: Observer<'_>,
    keeps_patches: bool,
) -> Result<Merged, Problems> {
    let reached = graph::references(root, sources);
    let configs = reached
        .iter()
        .filter(|reference| reference.kind == SourceKind::DistributedConfig)
        .count();
    if configs > MAX_CONFIGS {
        let reason = format!("configRefs reach more than {MAX_CONFIGS} configs");
        let problem = Problem::new(ProblemKind::ReferenceTooDeep, reason);
        return Err(Problems::new(vec![
            problem.within(Location::Field("layers")),
        ]));
    }
    let mut merger = Merger {
        root,
        sources,
        merged_configs: BTreeMap::new(),
        depths: BTreeMap::new(),
        chain: Vec::new(),
        open_layers: Vec::new(),
        observer,
        budget: Budget::default(),
        keeps_patches,
    };
    merger.config(root).map_err(Problems::new)
}

/// Returns all violations of a merged value, of its schema and its rules.
pub fn validate(
    config: &DistributedConfig,
    merged: &Merged,
    observer: Observer<'_>,
) -> Vec<Problem> {
    let Some(validation) = &config.spec.validation else {
        return Vec::new();
    };
    validate_value(validation, merged, observer)
}

/// Returns the violations of a schema and of rules.
pub fn validate_value(
    validation: &quorate_crds::Validation,
    merged: &Merged,
    observer: Observer<'_>,
) -> Vec<Problem> {
    observer(if validation.schema.is_some() {
        Location::Schema
    } else {
        Location::Rule(0)
    });
    let value = merged.tree.to_json();
    let mut problems = validation
        .schema
        .as_ref()
        .map_or_else(Vec::new, |s| schema::check(s, &value, merged));
    problems.extend(rules::check(&validation.rules, &value, merged, observer));
    problems
}

struct Merger<'s> {
    root: &'s DistributedConfig,
    sources: &'s Sources,
    /// Each config is merged once, however often it is referenced.
    merged_configs: BTreeMap<SourceRef, Result<Rc<Merged>, Vec<Problem>>>,
    /// The hops below each config that is reached through a published file.
    depths: BTreeMap<SourceRef, usize>,
    chain: Vec<SourceRef>,
    /// The name of the current layer of each config in the chain.
    open_layers: Vec<String>,
    observer: Observer<'s>,
    budget: Budget,
    keeps_patches: bool,
}

impl Merger<'_> {
    fn announce(&self, part: Location) {
        let layers = self.open_layers.iter().rev();
        (self.observer)(layers.fold(part, |inner, name| {
            Location::Layer(name.clone(), Box::new(inner))
        }));
    }

    fn config(&mut self, config: &DistributedConfig) -> Result<Merged, Vec<Problem>> {
        self.chain.push(graph::reference_to(config));
        let mut merged = Merged {
            tree: Tree::empty(),
            layers: Vec::new(),
            hops: 0,
            notes: Notes::default(),
            patches: Vec::new(),
        };
        let (mut problems, mut convertible) = (Vec::new(), schema::Convertible::default());
        for layer in &config.spec.layers {
            let first = merged.layers.len();
            self.open_layers.push(layer.name.clone());
            self.announce(Location::Whole);
            let typing = self.layer_or_gap(config, layer, &mut merged);
            self.open_layers.pop();
            let indexes = first..merged.layers.len();
            match (typing, layer.types) {
                (Err(found), _) => {
                    problems.extend(found.into_iter().map(|problem| problem.layer(&layer.name)));
                }
                (_, Some(Types::Auto)) => convertible.strings.extend(indexes),
                (_, Some(Types::Keep)) => {}
                _ if self.sources.rules == Rules::V0_5 || layer.inline.is_some() => {}
                (Ok(Typing::Values), None) => convertible.words.extend(indexes),
                (Ok(Typing::Strings | Typing::Keys), None) => convertible.strings.extend(indexes),
            }
        }
        let may_convert = !convertible.is_empty() || config.spec.config_refs().next().is_some();
        if may_convert && let Some(schema) = schema_of(config) {
            self.announce(Location::Schema);
            schema::convert(schema, &mut merged.tree, &convertible, self.sources.rules);
        }
        if self.sources.rules >= Rules::V0_6 {
            overrides::quote_loggers(&mut merged.tree);
            for found in std::mem::take(&mut merged.notes.profiles).findings() {
                match found.kind {
                    ProblemKind::Warning => merged.notes.warn(found),
                    _ => problems.push(found),
                }
            }
        }
        self.chain.pop();
        if problems.is_empty() {
            Ok(merged)
        } else {
            Err(problems)
        }
    }

    /// Merges a layer, or leaves a gap if its source is unknown. Returns what the source can
    /// express.
    fn layer_or_gap(
        &mut self,
        config: &DistributedConfig,
        layer: &Layer,
        merged: &mut Merged,
    ) -> Result<Typing, Vec<Problem>> {
        let result = self.layer(config, layer, merged);
        let is_absent = merged.notes.absent.last() == Some(&layer.name);
        let is_missing = result.as_ref().is_err_and(|problems| {
            let mut kinds = problems.iter().map(|problem| problem.kind);
            kinds.all(|kind| kind == ProblemKind::SourceMissing)
        });
        let source = difference::referenced(config, layer);
        let Some(source) = source.filter(|_| is_absent || is_missing) else {
            return result;
        };
        let is_unread = self.sources.unknown.unread.contains(&source);
        if !is_unread && !self.sources.unknown.allows_missing {
            return result;
        }
        merged.notes.gaps.push(Gap {
            is_secret: source.kind == SourceKind::Secret && (is_unread || is_missing),
            source,
            at: pointer::tokens(layer.at.as_deref().unwrap_or_default()).unwrap_or_default(),
            next_layer: u16::try_from(merged.layers.len()).unwrap_or(u16::MAX),
            is_absent: is_absent && !is_unread,
        });
        Ok(Typing::Values)
    }

    fn layer(
        &mut self,
        config: &DistributedConfig,
        layer: &Layer,
        merged: &mut Merged,
    ) -> Result<Typing, Vec<Problem>> {
        let tokens = checked_place(layer)?;
        let index = u16::try_from(merged.layers.len()).unwrap_or(u16::MAX);
        let (patches, typing) = if let Some(target) = &layer.config_ref {
            let patch = self.reference_patch(config, (layer, target), &tokens, merged)?;
            (Vec::from_iter(patch), Typing::Values)
        } else {
            let earlier = merged.tree.at(&tokens);
            let mut reader = document::Reader {
                root: self.root,
                config,
                layer,
                earlier: earlier.as_deref(),
                sources: self.sources,
                budget: &self.budget,
                index,
                tokens: &tokens,
                keeps_nulls: is_first_at(&tokens, config, layer, merged),
                typing: Typing::Values,
                notes: &mut merged.notes,
            };
            let patches = reader.patches().map_err(|problem| vec![problem])?;
            merged
                .layers
                .extend(patches.iter().map(|_| layer.name.clone()));
            (patches, reader.typing)
        };
        if patches.is_empty() {
            merged.notes.absent.push(layer.name.clone());
        }
        if merged.layers.len().max(merged.notes.absent.len()) > MAX_LAYERS {
            return Err(vec![invalid(format!(
                "there are more than {MAX_LAYERS} layers, referenced ones included"
            ))]);
        }
        for mut patch in patches {
            let mut overrides = Overrides {
                layer,
                typing,
                at: &tokens,
                schema: schema_of(config),
                earlier: &merged.tree,
                files: &self.root.spec.files,
                is_referenced: self.chain.len() > 1,
                budget: &self.budget,
                rules: self.sources.rules,
                found: Vec::new(),
            };
            overrides.align(&mut patch);
            overrides.adapt(&mut patch);
            let (warnings, problems): (Vec<_>, Vec<_>) = overrides
                .found
                .into_iter()
                .partition(|found| found.kind == ProblemKind::Warning);
            if !problems.is_empty() {
                return Err(problems);
            }
            for warning in warnings {
                merged.notes.warn(warning.layer(&layer.name));
            }
            if self.keeps_patches && layer.config_ref.is_none() {
                merged.patches.push(patch.clone());
            }
            merged.tree.merge(patch);
        }
        Ok(typing)
    }

    /// Returns the patch of a layer with a configRef, or `None` if that is optional and missing.
    fn reference_patch(
        &mut self,
        config: &DistributedConfig,
        (layer, target): (&Layer, &ConfigRef),
        tokens: &[String],
        merged: &mut Merged,
    ) -> Result<Option<Tree>, Vec<Problem>> {
        if layer.keys.is_some() {
            let reason = "keys has no effect on a configRef; set it in the layers of the config \
                          that this one refers to";
            return Err(vec![invalid(reason).within(Location::Field("keys"))]);
        }
        let file = SharedRef::of(config, target);
        let found = match &file {
            Some(file) => self.published(config, file, target.optional, !tokens.is_empty())?,
            None => self.referenced(config, target)?,
        };
        let Some(target) = found else {
            return Ok(None);
        };
        let at = layer.at.as_deref().unwrap_or_default();
        self.budget
            .take_tree(&target.tree, Place::at(tokens))
            .map_err(|error| vec![invalid(error.to_string()).pointer(at)])?;
        let index = u16::try_from(merged.layers.len()).unwrap_or(u16::MAX);
        merged.hops = merged.hops.max(target.hops + 1);
        merged.layers.extend(file.map(|_| layer.name.clone()));
        let names = target.layers.iter();
        merged
            .layers
            .extend(names.map(|inner| format!("{}/{inner}", layer.name)));
        merged.notes.include(&layer.name, &target.notes);
        let gaps = target.gaps().iter();
        (merged.notes.gaps).extend(gaps.map(|gap| gap.nested_at(tokens, index)));
        let inner = target.patches.iter().cloned();
        (merged.patches).extend(inner.map(|patch| patch.nested_at(tokens, index)));
        let patch = target.tree.with_layer_offset(index);
        Ok(Some(patch.nested_at(tokens, index)))
    }

    /// Returns the value of the config that a layer refers to, or `None` if it is optional and
    /// missing.
    fn referenced(
        &mut self,
        consumer: &DistributedConfig,
        target: &ConfigRef,
    ) -> Result<Option<Rc<Merged>>, Vec<Problem>> {
        let reference = graph::config_reference(consumer, target);
        self.reject_cycle(&reference)?;
        match self.sources.config(&reference).cloned() {
            Some(found) => {
                let merged = self.target(consumer, &reference, &found)?;
                if self.sources.rules >= Rules::V0_6 {
                    check_secrets_stay(&merged, &reference, consumer)?;
                }
                Ok(Some(merged))
            }
            None => self.unread(&reference, target.optional),
        }
    }

    /// Decides on a config that the snapshot lacks. One beyond the limit of hops is never fetched.
    fn unread(
        &self,
        reference: &SourceRef,
        is_optional: bool,
    ) -> Result<Option<Rc<Merged>>, Vec<Problem>> {
        let hops = self.chain.len();
        let is_refused_if_deep = !is_optional || self.sources.rules >= Rules::V0_7;
        if hops > MAX_HOPS && is_refused_if_deep {
            Err(too_deep(hops))
        } else if is_optional {
            Ok(None)
        } else {
            Err(vec![missing(reference)])
        }
    }

    /// The same for a file that the other config has published. Stored inputs have that file
    /// without its config.
    fn published(
        &mut self,
        consumer: &DistributedConfig,
        reference: &SharedRef,
        is_optional: bool,
        is_placed: bool,
    ) -> Result<Option<Rc<Merged>>, Vec<Problem>> {
        self.reject_cycle(&reference.config)?;
        let file = self.sources.shared.get(reference);
        match self.sources.config(&reference.config) {
            Some(owner) => require_consent(owner, consumer)?,
            None if file.is_some() => {}
            None => return self.unread(&reference.config, is_optional),
        }
        let hops = self.depth(&reference.config, self.chain.len())?;
        let file = file
            .cloned()
            .unwrap_or_else(|| Err(reference.unpublished()));
        let file = file.map_err(|problem| vec![problem])?;
        let tree = file.tree(reference, is_placed, self.sources.rules >= Rules::V0_6);
        let tree = tree.map_err(|problem| vec![problem])?;
        Ok(Some(Rc::new(Merged {
            patches: Vec::from_iter(self.keeps_patches.then(|| tree.clone())),
            tree,
            layers: Vec::new(),
            hops,
            notes: Notes {
                gaps: file.gaps.clone(),
                ..Notes::default()
            },
        })))
    }

    /// The hops below a config whose layers are not merged. The first `merged` configs of the chain
    /// are. A cycle among the others is their own problem, and leaves their published files intact.
    fn depth(&mut self, reference: &SourceRef, merged: usize) -> Result<usize, Vec<Problem>> {
        if self.chain[merged..].contains(reference) {
            return Ok(0);
        }
        self.reject_cycle(reference)?;
        let (sources, hops) = (self.sources, self.chain.len());
        if let Some(config) = sources.config(reference).filter(|_| hops <= MAX_HOPS)
            && !self.depths.contains_key(reference)
        {
            let root = self.root;
            let consents = |target: &SourceRef| {
                let own = (*target == graph::reference_to(root)).then_some(root);
                let owner = own.or(sources.config(target).map(AsRef::as_ref));
                owner.is_none_or(|owner| graph::is_shared_with(owner, config))
            };
            let targets = config
                .spec
                .config_refs()
                .map(|target| graph::config_reference(config, target));
            self.chain.push(reference.clone());
            let deepest = targets.filter(consents).try_fold(0, |deepest, target| {
                self.depth(&target, merged)
                    .map(|below| deepest.max(below + 1))
            });
            self.chain.pop();
            self.depths.insert(reference.clone(), deepest?);
        }
        let below = self.depths.get(reference).copied().unwrap_or_default();
        if hops + below > MAX_HOPS {
            return Err(too_deep(hops + below));
        }
        Ok(below)
    }

    fn reject_cycle(&self, reference: &SourceRef) -> Result<(), Vec<Problem>> {
        if let Some(start) = self.chain.iter().position(|link| link == reference) {
            let cycle: Vec<_> = self.chain[start..]
                .iter()
                .chain([reference])
                .map(namespaced_name)
                .collect();
            let reason = format!(
                "the configs reference each other in a cycle: {}",
                cycle.join(" -> ")
            );
            return Err(vec![Problem::new(ProblemKind::ReferenceCycle, reason)]);
        }
        Ok(())
    }

    /// Returns the merged and validated value of a referenced config.
    fn target(
        &mut self,
        consumer: &DistributedConfig,
        reference: &SourceRef,
        target: &DistributedConfig,
    ) -> Result<Rc<Merged>, Vec<Problem>> {
        require_consent(target, consumer)?;
        let hops = self.chain.len();
        if hops > MAX_HOPS {
            return Err(too_deep(hops));
        }
        if !self.merged_configs.contains_key(reference) {
            let result = self.config(target).and_then(|merged| {
                let mut problems = validate(target, &merged, &|part| self.announce(part));
                problems.retain(|problem| problem.kind != ProblemKind::Warning);
                if problems.is_empty() {
                    Ok(Rc::new(merged))
                } else {
                    Err(problems)
                }
            });
            self.merged_configs.insert(reference.clone(), result);
        }
        match self.merged_configs.get(reference) {
            Some(Ok(merged)) if hops + merged.hops > MAX_HOPS => Err(too_deep(hops + merged.hops)),
            Some(result) => result.clone(),
            None => Err(vec![missing(reference)]),
        }
    }
}

/// Checks the fields of a layer, and returns the tokens of its `at`.
fn checked_place(layer: &Layer) -> Result<Vec<String>, Vec<Problem>> {
    let sources = [
        layer.inline.is_some(),
        layer.config_map_ref.is_some(),
        layer.secret_ref.is_some(),
        layer.config_ref.is_some(),
    ];
    if sources.into_iter().filter(|given| *given).count() != 1 {
        return Err(vec![invalid(
            "a layer needs exactly one of inline, configMapRef, secretRef, configRef",
        )]);
    }
    let object = layer.config_map_ref.as_ref().or(layer.secret_ref.as_ref());
    let describes_a_key = layer.format.is_some()
        || layer.document.is_some()
        || !layer.profiles.is_empty()
        || layer.variables.is_some();
    if describes_a_key && object.is_none_or(|object| object.key.is_none()) {
        return Err(vec![invalid(
            "format, document, profiles and variables describe one key; name it in configMapRef or secretRef",
        )]);
    }
    let at = layer.at.as_deref().unwrap_or_default();
    let tokens = pointer::tokens(at).ok_or_else(|| {
        let reason = format!("at: {at:?} is not a JSON pointer; write it as /a/b");
        vec![invalid(reason).within(Location::Field("at"))]
    })?;
    if tokens.len() > MAX_DEPTH {
        return Err(vec![
            invalid(LimitError::Depth.to_string()).within(Location::Field("at")),
        ]);
    }
    Ok(tokens)
}

/// Refuses to bring a value from a Secret into another namespace without a file. Its owner has
/// shared the files, and may not know that the layers have more.
fn check_secrets_stay(
    merged: &Merged,
    owner: &SourceRef,
    consumer: &DistributedConfig,
) -> Result<(), Vec<Problem>> {
    let has_secret = merged.tree.secret() || merged.gaps().iter().any(|gap| gap.is_secret);
    if !has_secret || consumer.namespace().unwrap_or_default() == owner.namespace {
        return Ok(());
    }
    let reason = format!(
        "the layers of {owner} have a value from a Secret, which only a published file brings into \
         another namespace; set `file` in the configRef to one of that config's files"
    );
    Err(vec![Problem::new(ProblemKind::ReferenceDenied, reason)])
}

fn require_consent(
    target: &DistributedConfig,
    consumer: &DistributedConfig,
) -> Result<(), Vec<Problem>> {
    if graph::is_shared_with(target, consumer) {
        return Ok(());
    }
    let reason = format!(
        "{} is not shared with namespace {}: add the namespace to its spec.sharedWith",
        graph::reference_to(target),
        consumer.namespace().unwrap_or_default()
    );
    Err(vec![Problem::new(ProblemKind::ReferenceDenied, reason)])
}

fn too_deep(hops: usize) -> Vec<Problem> {
    let reason = format!(
        "the chain of configRefs has {hops} hops; at most {MAX_HOPS} are allowed, so refer to a \
         config further down directly"
    );
    vec![Problem::new(ProblemKind::ReferenceTooDeep, reason)]
}

/// Whether no earlier layer has values at this place. The layer then has the document that later
/// ones patch, and its nulls are values (RFC 7396).
fn is_first_at(
    tokens: &[String],
    config: &DistributedConfig,
    layer: &Layer,
    merged: &Merged,
) -> bool {
    // A layer above, such as one with values for all applications, may have nothing here.
    let is_absent = merged.tree.at(tokens).is_none() && merged.gap_at(tokens).is_none();
    let mut earlier = config
        .spec
        .layers
        .iter()
        .take_while(|earlier| earlier.name != layer.name);
    earlier.all(|earlier| {
        let at = earlier.at.as_deref().unwrap_or_default();
        let other = pointer::tokens(at).unwrap_or_default();
        !other.starts_with(tokens) && (is_absent || !tokens.starts_with(&other))
    })
}

fn namespaced_name(reference: &SourceRef) -> String {
    format!("{}/{}", reference.namespace, reference.name)
}

fn schema_of(config: &DistributedConfig) -> Option<&quorate_crds::Object> {
    config.spec.validation.as_ref()?.schema.as_ref()
}
