//! Chooses the content for a new version of a pod template, from reads by quorum.

use std::collections::BTreeMap;

use futures::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;
use quorate_client::ApiError;
use quorate_crds::{
    Cause, DistributedConfig,
    head::{Bundle, Head},
};
use quorate_judge::{
    decide::{
        facts::Times,
        sources::{
            Comparison, Hold, Holds,
            choose::{NewVersion, Occasion, keep_copies, may_stand_in},
            deploy_tools::Moment,
            rejected::Review,
        },
    },
    observed::{ObservedWorkload, SourceSnapshot, TemplateId},
};
use quorate_resolve::{
    ProblemKind,
    accidents::{self, Survey},
    change,
    workload::{Content, MAX_SOURCES, Source, Use, uses_within},
};
use serde_json::{Value, json};

use super::{Admission, write::Edit};
use crate::{
    compat,
    observe::{deploy_tools, fetch},
    protection::{copies::CopyError, parse},
};

/// The most bytes of sources that are read for one version.
const MAX_SOURCE_BYTES: usize = 4 << 20;

/// A pod template that has no content yet.
pub(super) struct NewTemplate<'a> {
    pub workload: &'a ObservedWorkload,
    pub id: TemplateId,
    /// How it differs from the template before it.
    pub edit: Edit,
    pub uses: BTreeMap<Source, Use>,
}

impl<'a> NewTemplate<'a> {
    pub fn of(workload: &'a ObservedWorkload, pods: &Value) -> Self {
        let strategy = workload.state.marks.keeps_its_pods.then_some("OnDelete");
        Self {
            workload,
            id: parse::identify(pods),
            edit: Edit::Content,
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
    /// The sources whose changes it lacks.
    pub holds: Holds,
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
        let mut present = sources.of_workload(self.namespace, &choices, &template.uses);
        let (mut holds, mut head) = (Holds::new(), None);
        if let Some(config) = config {
            head = self.head(config).await?;
        }
        let published = head.iter().flat_map(|head| head.bundle.files.keys());
        if let Some(kept) = keep_copies(&choices, &present, published) {
            present = sources.of_workload(self.namespace, &kept, &template.uses);
        }
        let present =
            sources.salted_for(self.namespace, present, (template.workload, head.as_ref()));
        let mut content = present.clone();
        if let Some((config, head)) = config.zip(head.as_mut()) {
            if let Some(state) = compat::proofs::with_places(head, [&template.id]) {
                head.rollout_state = state;
            }
            let comparison = Comparison::new(&present, &head.bundle, &template.uses);
            let writes = comparison
                .changed()
                .filter_map(|source| sources.writes.get(&source.within(self.namespace)));
            let brings_sources = template
                .edit
                .brings_sources(writes.map(|write| write.writer));
            let occasion = Occasion::of(head, &template.id.code, brings_sources);
            let reported = comparison
                .changed()
                .filter(|source| self.is_reported(source, config, &sources));
            holds.extend(reported.map(|source| (source.clone(), Hold::Reported)));
            let times = Times::scaled(self.store.time_scale);
            let review = Review::of(head, &comparison, None, (times, Timestamp::now()));
            let withheld = review.withheld(&comparison, None).into_iter();
            holds.extend(withheld.map(|(source, _)| (source.clone(), Hold::Rejected)));
            if occasion.honours(&Hold::FailedRelease) {
                holds.extend(self.of_failed_release(template, &sources).await);
            }
            holds.retain(|_, hold| occasion.honours(hold));
            content.bundle = occasion.content(&comparison, &holds);
            content.is_held = self.is_accident(config, head, &content.bundle);
            let version = NewVersion {
                code: &template.id.code,
                sources: &content,
                times,
                now: Timestamp::now(),
            };
            if template.id.is_stamped_for(head.revision)
                || (version.gets_published(&config.spec, head)
                    && may_stand_in(&config.spec, &head.bundle, &present))
            {
                (content.bundle, content.problems) = (head.bundle.clone(), Vec::new());
            }
        }
        // On its sources, the pod starts as soon as the missing part arrives.
        match content.problems.first() {
            Some(problem) if problem.kind == ProblemKind::SourceMissing => {
                Err(CopyError::Missing(problem.to_string()))
            }
            Some(problem) => Err(CopyError::Unfit(problem.to_string())),
            None => Ok(Choice {
                bundle: content.bundle,
                present,
                holds,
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

    /// Whether the status says that a source waits, as it is now.
    fn is_reported(
        &self,
        source: &Source,
        config: &DistributedConfig,
        sources: &SourceSnapshot,
    ) -> bool {
        let source = source.within(self.namespace);
        let read: Cause = [(source.to_string(), sources.version(&source))]
            .into_iter()
            .collect();
        let mut both = read.versions().zip(&config.status);
        both.any(|((name, version), status)| {
            status.waiting_sources.contains(&name)
                && status.observed_sources.get(&name) == Some(&version)
        })
    }

    /// A pending release holds nothing here, since it is what brings the template.
    async fn of_failed_release(
        &self,
        template: &NewTemplate<'_>,
        sources: &SourceSnapshot,
    ) -> Holds {
        let writes = (template.uses.keys()).filter_map(|source| {
            Some((source, *sources.writes.get(&source.within(self.namespace))?))
        });
        let writes: Vec<_> = writes.collect();
        let reader = deploy_tools::Reader {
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
        failed
            .map(|(source, _)| (source.clone(), Hold::FailedRelease))
            .collect()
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
        let found = accidents::find(&config.spec, [&old, &new], self.store.clock.now());
        found.iter().any(|accident| accident.is_grave)
    }
}
