//! Chooses the content for a new version of a pod template, from reads by quorum.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;
use quorate_crds::{
    DistributedConfig,
    head::{Bundle, Head},
};
use quorate_resolve::{
    accidents::{self, Survey},
    change,
    workload::{Content, MAX_SOURCES, Source, Use, uses_within},
};
use serde_json::{Value, json};

use super::{Admission, CopyError};
use crate::{
    api::ApiError,
    compat,
    decide::{
        facts::{Times, proofs},
        sources::{Comparison, Hold, rejected, releases::Moment},
        verdict::rejected::NewVersion,
    },
    observe::{fetch, releases},
    protection::parse,
    store::{ObservedWorkload, SourceSnapshot, TemplateId},
};

/// The most bytes of sources that are read for one version.
const MAX_SOURCE_BYTES: usize = 4 << 20;

/// A pod template that has no content yet.
pub(super) struct NewTemplate<'a> {
    pub workload: &'a ObservedWorkload,
    pub id: TemplateId,
    pub uses: BTreeMap<Source, Use>,
}

impl<'a> NewTemplate<'a> {
    pub fn of(workload: &'a ObservedWorkload, pods: &Value) -> Self {
        let strategy = workload.state.marks.keeps_its_pods.then_some("OnDelete");
        Self {
            workload,
            id: parse::identify(pods),
            uses: uses_within(
                pods,
                &json!({"spec": {"updateStrategy": {"type": strategy}}}),
            ),
        }
    }
}

/// The content for a template, and what it was derived from.
pub(super) struct Choice {
    pub bundle: Bundle,
    /// What the sources amount to.
    pub present: Content,
    /// The sources that a failed release has written.
    pub of_failed_release: BTreeSet<Source>,
    pub head: Option<Head>,
}

impl Admission<'_> {
    pub(super) async fn choose(
        &self,
        template: &NewTemplate<'_>,
        config: Option<&DistributedConfig>,
    ) -> Result<Choice, CopyError> {
        let sources = self.read_sources(&template.uses).await?;
        let choices = self.choices(template.workload, config);
        let present = sources.of_workload(self.namespace, &choices, &template.uses);
        let (mut content, mut of_failed_release, mut head) =
            (present.clone(), BTreeSet::new(), None);
        if let Some(config) = config {
            head = self.head(config).await?;
        }
        if let Some((config, head)) = config.zip(head.as_mut()) {
            if let Some(state) = compat::proofs::with_places(head, [&template.id]) {
                head.rollout_state = state;
            }
            if proofs::of_code(head, &template.id.code).is_some() {
                of_failed_release = self.of_failed_release(template, &sources).await;
            }
            let comparison = Comparison::new(&present, &head.bundle, &template.uses);
            content.bundle = without_failures(head, (template, &comparison), &of_failed_release);
            content.is_held = self.is_accident(config, head, &content.bundle);
            let version = NewVersion {
                code: &template.id.code,
                sources: &content,
                times: Times::scaled(self.store.time_scale),
                now: Timestamp::now(),
            };
            if template.id.is_stamped_for(head.revision)
                || version.gets_published(&config.spec, head)
            {
                (content.bundle, content.problems) = (head.bundle.clone(), Vec::new());
            }
        }
        // On its sources, the pod starts as soon as the missing part arrives.
        match content.problems.first() {
            Some(problem) => Err(CopyError::Unfit(problem.to_string())),
            None => Ok(Choice {
                bundle: content.bundle,
                present,
                of_failed_release,
                head,
            }),
        }
    }

    async fn read_sources(
        &self,
        uses: &BTreeMap<Source, Use>,
    ) -> Result<SourceSnapshot, CopyError> {
        let mut sources = SourceSnapshot::default();
        let wanted: Vec<_> = uses
            .keys()
            .take(MAX_SOURCES)
            .map(|source| source.within(self.namespace))
            .collect();
        let read = stream::iter(wanted)
            .map(async |source| Ok::<_, ApiError>((fetch(self.client, &source).await?, source)));
        let mut read = read.buffer_unordered(4);
        while let Some((content, source)) = read.try_next().await? {
            content.add_to(&source, &mut sources);
            if sources.bytes > MAX_SOURCE_BYTES {
                return Err(CopyError::Unfit(
                    "its sources have more than 4 MiB".to_owned(),
                ));
            }
        }
        Ok(sources)
    }

    /// A pending release holds nothing here, since it is what brings the template.
    async fn of_failed_release(
        &self,
        template: &NewTemplate<'_>,
        sources: &SourceSnapshot,
    ) -> BTreeSet<Source> {
        let writes = (template.uses.keys()).filter_map(|source| {
            Some((source, *sources.writes.get(&source.within(self.namespace))?))
        });
        let writes: Vec<_> = writes.collect();
        let reader = releases::Reader {
            client: self.client,
            namespace: self.namespace,
            deployer: &template.workload.deployer,
            wait_for_config: false,
        };
        let writers: Vec<_> = writes.iter().map(|(_, write)| write.writer).collect();
        let (releases, now) = (reader.read(&writers).await, Timestamp::now());
        let moment = Moment {
            seen_at: now,
            has_unready_pod: false,
            times: Times::scaled(self.store.time_scale),
            now,
        };
        let failed = (writes.into_iter())
            .filter(|(_, write)| releases.hold(*write, moment) == Some(Hold::FailedRelease));
        failed.map(|(source, _)| source.clone()).collect()
    }

    /// Whether the operator holds these files back, which it may not have seen yet.
    fn is_accident(&self, config: &DistributedConfig, head: &Head, files: &Bundle) -> bool {
        let hash = files.hash();
        if !config.spec.holds_accidents()
            || hash == head.hash
            || change::is_allowed(config, &change::name(&head.hash, &hash))
        {
            return false;
        }
        let known = self.store.surveys.get(&head.hash);
        let old = known.unwrap_or_else(|| Survey::of(&head.bundle, None).into());
        let new = Survey::of(files, Some(&old));
        let found = accidents::find([&old, &new], self.store.clock.now());
        found.iter().any(|accident| accident.is_grave)
    }
}

/// The present content without the changes that have failed. A new pod spec may be made for them.
fn without_failures(
    head: &Head,
    (template, comparison): (&NewTemplate<'_>, &Comparison<'_>),
    of_failed_release: &BTreeSet<Source>,
) -> Bundle {
    let records = rejected::remember(head, comparison, None);
    let is_known = proofs::of_code(head, &template.id.code).is_some();
    let rejected = rejected::withheld(&records, comparison).filter(|_| is_known);
    let rejected: BTreeSet<_> = rejected.map(|(source, _)| source).collect();
    comparison.without(|source| rejected.contains(source) || of_failed_release.contains(source))
}
