//! Says what the operator would do with one config.

use std::{collections::BTreeSet, sync::Arc};

use jiff::Timestamp;
use quorate_crds::head::Salting;
use quorate_crds::{
    DistributedConfig, Rollout, Strategy,
    head::{Bundle, BundleFile, Head},
};
use quorate_resolve::{Resolution, SourceKind, SourceRef, Sources, change, merge};

use super::{
    pods,
    report::{Effect, Preview},
    worlds::{Side, Worlds},
};
use crate::{
    cluster::Cluster,
    commands::{diff::read_revision, lint::output_problem},
    difference::{FileChange, compare_revisions},
    exit::{CliError, Exit, Result},
    format::printable,
    printer::note,
    resolver::resolve_change,
    values::{
        explanation::name_of,
        reader::{Published, read_head},
        reference_to,
    },
};

/// Stands in a difference for the files that cannot be rendered without an unknown source.
const VALUES: &str = "(values)";

/// A config with what it resolves to.
struct Resolved {
    side: Side,
    resolution: Resolution,
}

impl Resolved {
    fn of(side: Side) -> Result<Self> {
        let resolution = resolve_change(&side.config, &side.sources, None);
        let mut resolution =
            resolution.map_err(|problems| CliError::failed(problems.to_string()))?;
        if side.config.spec.workload.is_some() {
            resolution
                .notes
                .unknown
                .clone_from(&side.sources.unknown.unread);
        }
        Ok(Self { side, resolution })
    }

    /// The files, if no source is unknown.
    fn whole(&self) -> Option<&Bundle> {
        let is_whole = self.resolution.notes.unknown.is_empty();
        is_whole.then_some(&self.resolution.bundle)
    }

    /// The known values as one file, with a line for each that is not from a Secret.
    fn values(&self) -> BundleFile {
        let mut text = String::new();
        if let Ok(merged) = merge(&self.side.config, &self.side.sources) {
            merged.tree.visit_leaves(&mut |pointer, leaf| {
                if !leaf.secret() && !pointer.contains('«') && !pointer.is_empty() {
                    text += &format!("{pointer}: {}\n", leaf.to_json());
                }
            });
        }
        BundleFile {
            mode: 0o444,
            secret: false,
            bytes: text.into_bytes(),
        }
    }
}

pub async fn preview(worlds: &mut Worlds<'_>, config: &Arc<DistributedConfig>) -> Result<Preview> {
    let mut preview = Preview::of(config);
    match Box::pin(fill(&mut preview, worlds, config)).await {
        // A fault of the config is its outcome.
        Err(error) if matches!(error.exit, Exit::Failed | Exit::NotFound) => {
            preview.conclude(Effect::Invalid, error.message);
        }
        result => result?,
    }
    Ok(preview)
}

async fn fill(
    preview: &mut Preview,
    worlds: &mut Worlds<'_>,
    config: &DistributedConfig,
) -> Result<()> {
    let cluster = &worlds.cluster.within(&preview.namespace);
    let live = worlds.live_config(&reference_to(config));
    let live = live.as_deref();
    let mut config = config.clone();
    config.metadata.uid = live.and_then(|live| live.metadata.uid.clone());
    let config = &config;
    let published = match live {
        Some(live) => read_head(cluster, live).await?,
        None => Published::Nothing,
    };
    if let Some(pin) = &config.spec.pin {
        if matches!(published, Published::Forbidden) {
            preview.conclude(Effect::Unknown, "the preview is incomplete");
            let reason = format!(
                "spec.pin names revision {}, which you may not read",
                pin.revision
            );
            preview.unchecked.push(reason);
            return Ok(());
        }
        let bundle = read_revision(cluster, config, pin.revision).await?.bundle;
        let notes = quorate_resolve::Notes::default();
        let pinned = Resolution { bundle, notes };
        check_outputs(config, &pinned)?;
        compare(preview, config, published.head(), &pinned.bundle);
        return add_pods(preview, cluster, config, live).await;
    }
    let new = Box::pin(resolve_next(worlds, config)).await?;
    let old = match live {
        Some(live) => match Box::pin(worlds.before(live)).await.and_then(Resolved::of) {
            Err(error) if matches!(error.exit, Exit::Failed | Exit::NotFound) => None,
            old => Some(old?),
        },
        None => None,
    };
    let doubts = worlds.doubts_about_removals(&new.side, &new.resolution.bundle);
    let may_remove_keys = !doubts.is_empty();
    preview.unchecked.extend(doubts);
    let head = match published {
        Published::Head(head) => Some(Some(*head)),
        Published::Nothing => Some(None),
        Published::Forbidden => live.and_then(|live| rebuilt_head(live, old.as_ref(), &new)),
    };
    let (Some(head), Some(mut bundle)) = (&head, new.whole()) else {
        compare_known_parts(preview, old.as_ref(), &new);
        return Ok(());
    };
    if let (Some(live), Some(head)) = (live, head) {
        // Another version of the operator may have rendered the same values in another form.
        let has_same_values =
            old.as_ref().and_then(Resolved::whole).map(Bundle::hash) == Some(bundle.hash());
        if has_same_values
            && bundle.hash() != head.hash
            && live.spec.workload.is_none()
            && crate::observed::gives(cluster, live, head).await?
        {
            bundle = &head.bundle;
        }
    }
    let mut salted = bundle.clone();
    Salting::default().after(head.as_ref()).apply(&mut salted);
    let bundle = &salted;
    compare(preview, config, head.as_ref(), bundle);
    if let (Effect::RolledOut, Some(head)) = (preview.effect, head) {
        let name = change::name(&head.hash, &bundle.hash());
        let mut versions = live.into_iter().chain([config]);
        if !versions.any(|of| change::is_allowed(of, &name)) {
            let Side {
                config, sources, ..
            } = &new.side;
            let denial = resolve_change(config, sources, Some(&head.bundle)).err();
            if let Some(problems) =
                denial.or_else(|| accidents(config, sources, [&head.bundle, bundle]))
            {
                preview.conclude(Effect::Invalid, problems.to_string());
            }
        }
    }
    if preview.effect == Effect::Unchanged && old.is_some() {
        let files = Box::pin(worlds.container_differences(config)).await?;
        if !files.is_empty() {
            preview.files = files;
            let message = "would keep its revision, but a live source or the pod spec changes what the containers get";
            preview.conclude(Effect::Remapped, message);
            return Ok(());
        }
    }
    if preview.effect == Effect::Unchanged && may_remove_keys {
        preview.conclude(Effect::Unknown, "the preview is incomplete");
        return Ok(());
    }
    if preview.effect != Effect::Unchanged {
        let unread = worlds.unread_of(&new.side).into_iter();
        preview.unchecked.extend(unread.map(|source| {
            format!("you may not read {source}, which may have keys that its manifest lacks")
        }));
    }
    add_pods(preview, cluster, config, live).await
}

/// Resolves a config with the manifests, and fails if it would be invalid.
async fn resolve_next(worlds: &mut Worlds<'_>, config: &DistributedConfig) -> Result<Resolved> {
    let rollout = config.spec.rollout.iter();
    let mut rules = rollout.flat_map(|rollout| rollout.problems(config.spec.selects_pods()));
    if let Some(problem) = rules.next() {
        return Err(CliError::failed(problem.to_string()));
    }
    let mut side = worlds.after(config).await?;
    if !config.spec.files_from.is_empty() {
        // A selected ConfigMap that is held back keeps its published files.
        let cluster = worlds.cluster.within(&reference_to(config).namespace);
        if let Ok(Published::Head(head)) = read_head(&cluster, config).await {
            side.sources.published = Some(Arc::new(head.bundle));
        }
    }
    let resolved = Resolved::of(side)?;
    for warning in &resolved.resolution.notes.warnings {
        note(&printable(&format!(
            "warning: {}: {warning}",
            reference_to(config).name
        )));
    }
    check_outputs(config, &resolved.resolution)?;
    Ok(resolved)
}

fn check_outputs(config: &DistributedConfig, resolved: &Resolution) -> Result<()> {
    for of in &config.spec.outputs {
        if let Some(error) = output_problem(&config.spec, of, resolved) {
            return Err(CliError::failed(format!("output {}: {error}", of.name)));
        }
    }
    Ok(())
}

/// The published revision for a user who may not read it: files that have the hash in the status.
/// The inner `None` means that nothing is published.
#[expect(clippy::option_option, reason = "unknown differs from unpublished")]
fn rebuilt_head(
    live: &DistributedConfig,
    old: Option<&Resolved>,
    new: &Resolved,
) -> Option<Option<Head>> {
    let status = live.status.as_ref();
    let Some((revision, hash)) = status.and_then(|of| of.revision.zip(of.hash.as_ref())) else {
        return Some(None);
    };
    let mut candidates = old.into_iter().chain([new]).filter_map(Resolved::whole);
    let files = candidates.find(|files| files.hash() == *hash)?;
    Some(Some(Head::next(
        None,
        revision,
        files.clone(),
        Timestamp::now(),
    )))
}

fn compare(preview: &mut Preview, config: &DistributedConfig, head: Option<&Head>, files: &Bundle) {
    let (hash, number) = (files.hash(), head.map_or_default(|head| head.revision));
    (preview.effect, preview.message) = effect(config, head, &hash, &format!("revision {number}"));
    preview.outcome = effect(config, head, &hash, "the published revision").1;
    preview.files = compare_revisions(
        config,
        head.map_or(&Bundle::default(), |head| &head.bundle),
        files,
    );
}

/// Compares what the known sources give now with what they would give.
fn compare_known_parts(preview: &mut Preview, old: Option<&Resolved>, new: &Resolved) {
    let sides = || old.into_iter().chain([new]);
    let unknown: BTreeSet<&SourceRef> = sides()
        .flat_map(|of| &of.resolution.notes.unknown)
        .collect();
    preview.unchecked.extend(
        unknown
            .iter()
            .map(|source| match new.side.doubts.get(source) {
                Some(doubt) => {
                    format!("you may not read the published file of {source}, and {doubt}")
                }
                None => format!("you may not read {}", name_of(source)),
            }),
    );
    if unknown.is_empty() {
        let reason = "you may not read the published files, and the present sources give others";
        preview.unchecked.push(reason.to_owned());
    }
    let lacks_file = sides().any(|of| {
        let Resolution { bundle, notes } = &of.resolution;
        notes
            .partial_files
            .keys()
            .any(|path| !bundle.files.contains_key(path))
    });
    // A Secret that only one side knows would look like a difference.
    let has_unknown_secret = unknown
        .iter()
        .any(|source| source.kind == SourceKind::Secret);
    let known = |side: &Resolved| {
        let mut bundle = side.resolution.bundle.clone();
        if lacks_file {
            bundle.files.insert(VALUES.to_owned(), side.values());
        }
        bundle
    };
    preview.files = compare_revisions(&new.side.config, &old.map_or_default(known), &known(new));
    preview.files.retain(|file| {
        let is_only_secret = has_unknown_secret && file.secret && file.diff.is_none();
        file.change != FileChange::Unchanged && !is_only_secret
    });
    let message = if preview.files.is_empty() {
        "no known value differs, but the preview is incomplete"
    } else {
        "the known values would change, and the preview is incomplete"
    };
    preview.conclude(Effect::Unknown, message);
}

/// Adds the pods that would be asked, and the workloads that would restart.
async fn add_pods(
    preview: &mut Preview,
    cluster: &Cluster,
    config: &DistributedConfig,
    live: Option<&DistributedConfig>,
) -> Result<()> {
    if matches!(preview.effect, Effect::Unchanged | Effect::Held)
        && !config.spec.suspend
        && let Some(output) = remapped_output(config, live)
    {
        let message = format!(
            "{}, but output {output} would get other files or keys",
            preview.message
        );
        preview.conclude(Effect::Remapped, message);
        preview.restarts = restarts(config, live);
    }
    let rollout = match preview.effect {
        Effect::Published => Rollout {
            strategy: Strategy::Immediate,
            ..Rollout::default()
        },
        Effect::RolledOut => config.spec.rollout.clone().unwrap_or_default(),
        _ => return Ok(()),
    };
    if let Some(protected) = &config.spec.workload {
        preview.restarts = vec![protected.reference().to_string()];
        return Ok(());
    }
    preview.restarts = restarts(config, live);
    match pods::list(cluster, config).await {
        Ok(pods) => preview.stages = pods::stages(&rollout, &pods),
        Err(error) => note(&format!("pods are not shown: {error}")),
    }
    Ok(())
}

/// Notes the warnings about a change, and returns why it would be held as an accident.
fn accidents(
    config: &DistributedConfig,
    sources: &Sources,
    bundles: [&quorate_resolve::Bundle; 2],
) -> Option<quorate_resolve::Problems> {
    use quorate_resolve::accidents::{Survey, Verdict, find};
    let [old, new] = bundles.map(|bundle| Survey::of(bundle, None));
    let found = find(&config.spec, [&old, &new], jiff::Timestamp::now());
    let Verdict { denials, warnings } = Verdict::of(config, sources, &found, true);
    for warning in warnings {
        note(&crate::format::printable(&format!("warning: {warning}")));
    }
    (!denials.is_empty()).then_some(quorate_resolve::Problems(denials))
}

/// The first existing output that would get other files or keys, which restarts workloads.
fn remapped_output<'a>(
    config: &'a DistributedConfig,
    live: Option<&DistributedConfig>,
) -> Option<&'a str> {
    let before = &live?.spec.outputs;
    let remapped = config.spec.outputs.iter().find(|new| {
        let mut same = before
            .iter()
            .filter(|old| old.kind == new.kind && old.name == new.name);
        same.any(|old| old.mapping() != new.mapping())
    });
    Some(&remapped?.name)
}

/// The workloads that the config would name, and those whose annotations ask for restarts today.
fn restarts(config: &DistributedConfig, live: Option<&DistributedConfig>) -> Vec<String> {
    let named = |of: &DistributedConfig| of.spec.restart.clone().map(|restart| restart.workloads);
    let [new, old] = [named(config), live.and_then(named)].map(Option::unwrap_or_default);
    let status = live.and_then(|live| live.status.as_ref());
    let annotated = status
        .into_iter()
        .flat_map(|status| &status.restarts)
        .map(|restart| &restart.workload)
        .filter(|workload| !old.contains(workload) && !new.contains(workload));
    new.iter()
        .chain(annotated)
        .map(ToString::to_string)
        .collect()
}

/// `revision` is how the message names the published revision.
fn effect(
    config: &DistributedConfig,
    head: Option<&Head>,
    hash: &str,
    revision: &str,
) -> (Effect, String) {
    let spec = &config.spec;
    let rolled_back = head.and_then(|head| head.rollout_state.rolled_back.as_ref());
    let pinned = spec
        .pin
        .as_ref()
        .map(|pin| format!(", since spec.pin names revision {}", pin.revision));
    let pinned = pinned.unwrap_or_default();
    match head {
        Some(head) if head.hash == hash => (Effect::Unchanged, format!("{revision} stays{pinned}")),
        _ if spec.suspend => (
            Effect::Held,
            "nothing is published while spec.suspend is true".into(),
        ),
        None => (
            Effect::Published,
            "the first revision would be published at once".into(),
        ),
        Some(_) if spec.pin.is_some() => (
            Effect::Published,
            format!("would be published at once{pinned}"),
        ),
        Some(_) if rolled_back.is_some_and(|entry| entry.hash == hash) => (
            Effect::Held,
            "this content was rolled back, and waits for `retry`".into(),
        ),
        Some(_) if spec.workload.is_some() => (
            Effect::RolledOut,
            "would restart the pods, and try the change on the first ones".into(),
        ),
        Some(_) => {
            let strategy = spec.rules().strategy;
            (
                Effect::RolledOut,
                format!("would replace {revision} by strategy {strategy}"),
            )
        }
    }
}
