//! Plays a scenario: both twins get the same events at the same time.

mod outage;

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::{
    guests,
    history::{History, Occurrence},
    invariants,
    manifests::{self, NODES, Version},
    scenario::{Content, Defect, Deploy, Event, Guest, KeyChange, Pause, Role, Scenario},
    site::Site,
    time::{self, SETTLE_TIME, Time, seconds},
    tool::{self, Outcome, Purpose, Wait},
    twin::Twin,
    world::FIRST_MEMBER_CRASH,
};

const TICK: Duration = Duration::from_millis(250);
/// A step that takes longer counts only this much towards a wait, so that a machine which stands
/// still does not use up the time limits.
const LONGEST_COUNTED_STEP: Duration = seconds(1);
/// How long nothing must change for a workload to be at rest.
const QUIET: Duration = seconds(5);
/// The longest wait for rest before an event. It covers a bake time and a progress deadline.
const REST_LIMIT: Duration = seconds(90);
/// The same for a config. It covers two default steps of a minute, which an operator takes that
/// does not know `stepBakeTime`.
const CONFIG_REST_LIMIT: Duration = seconds(150);
/// The longest wait for a canary that is to be deleted.
const CANARY_LIMIT: Duration = seconds(15);
/// The longest wait for a good end. It covers three tries of a container that cannot be created,
/// which gets 30 s each time, with their rollbacks and the pauses between them.
const END_LIMIT: Duration = seconds(240);

struct Play<'a> {
    site: &'a Site,
    scenario: &'a Scenario,
    protected: Twin<'a>,
    plain: Twin<'a>,
    content: Content,
    version: Version,
    /// The highest number that settings have had, which a rollback does not lower.
    last_settings: u32,
    /// What was deployed before the last [`Event::Deploy`].
    before_deploy: (Version, Content),
    occurrences: Vec<Occurrence>,
    waits: Vec<Wait>,
    began: Time,
    /// The longest time that one step of the played kubelet was late.
    lag: Duration,
}

pub async fn play(site: &Site, scenario: &Scenario) -> Result<History> {
    let mut play = Play {
        site,
        scenario,
        protected: Twin::create(site, scenario, "protected").await?,
        plain: Twin::create(site, scenario, "plain").await?,
        content: Content::default(),
        version: Version {
            replicas: scenario.workload.replicas,
            ..Version::default()
        },
        last_settings: 0,
        before_deploy: (Version::default(), Content::default()),
        waits: Vec::new(),
        occurrences: Vec::new(),
        began: time::now(),
        lag: Duration::ZERO,
    };
    let history = play.all().await;
    play.protected.remove().await?;
    play.plain.remove().await?;
    history
}

impl<'a> Play<'a> {
    async fn all(&mut self) -> Result<History> {
        self.set_up().await?;
        self.await_turn().await?;
        let rest_limit = (self.scenario.config).map_or(REST_LIMIT, |_| CONFIG_REST_LIMIT);
        for step in &self.scenario.steps {
            match step.pause {
                Pause::Seconds(count) => self.pass(seconds(count)).await?,
                Pause::UntilRest => _ = self.until(rest_limit, Self::is_at_rest).await?,
            }
            let (at, before) = (time::now(), (self.version, self.content));
            let is_undisturbed = self.is_undisturbed();
            self.cause(step.event).await?;
            self.record(at, step.event);
            let template = |version| manifests::template(self.scenario, version);
            let is_release = template(self.version) != template(before.0);
            if self.scenario.workload.releases.has_tool && is_release {
                self.follow_release(before, is_undisturbed).await?;
            }
        }
        self.until(REST_LIMIT, Self::is_calm).await?;
        self.await_end().await?;
        self.history()
    }

    fn record(&mut self, at: Time, event: Event) {
        let content = self.content;
        self.occurrences.push(Occurrence { at, event, content });
    }

    /// Plays the tool. It watches the protected twin, and its rollback goes to both, so that they
    /// keep the same manifests.
    async fn follow_release(
        &mut self,
        before: (Version, Content),
        is_undisturbed: bool,
    ) -> Result<()> {
        let has_settings = self.content.settings != before.1.settings;
        let purpose = Purpose::Release {
            settings: has_settings.then_some(self.content.settings),
            is_bad: self.version.defect.is_some() || self.content.flaw.is_some(),
            is_undisturbed,
        };
        if self.await_rollout(purpose).await? == Outcome::Succeeded {
            return Ok(());
        }
        let at = time::now();
        (self.version, self.content) = before;
        self.write_sources().await?;
        self.set_template().await?;
        self.record(at, Event::Rollback);
        self.await_rollout(Purpose::Rollback).await.map(drop)
    }

    async fn await_rollout(&mut self, purpose: Purpose) -> Result<Outcome> {
        let (began, mut waited) = (time::now(), Duration::ZERO);
        let outcome = loop {
            match tool::look(&self.protected.read_workload().await?) {
                Some(outcome) => break outcome,
                None if waited >= tool::TIME_LIMIT => break Outcome::TimedOut,
                None => waited += self.step().await?,
            }
        };
        self.waits.push(Wait {
            began,
            ended: time::now(),
            image: manifests::image(self.version),
            purpose,
            outcome,
        });
        Ok(outcome)
    }

    /// Whether nothing but a release itself could keep its pods from working.
    fn is_undisturbed(&self) -> bool {
        let (world, last) = (&self.protected.world, self.protected.timeline.last());
        self.is_calm()
            && !world.needs_recovery
            && self.protected.room == usize::MAX
            && self.protected.is_operator_done()
            && last.is_settled_on(self.content)
    }

    async fn set_up(&mut self) -> Result<()> {
        if !self.scenario.has(Event::Protection) {
            self.protected.protect().await?;
        }
        if self.protected.create_server().await? && self.plain.create_server().await? {
            let serves = |twin: &Twin<'_>| twin.world.accepts(0, time::now());
            self.until(REST_LIMIT, |play| {
                serves(&play.protected) && serves(&play.plain)
            })
            .await?;
        }
        let version = self.version;
        for twin in self.twins() {
            twin.create_workload(version).await?;
        }
        let is_up = |twin: &Twin<'_>| twin.timeline.last().serving() == version.replicas;
        let has_started = self.until(END_LIMIT, |play| is_up(&play.plain)).await?;
        ensure!(has_started, "the plain twin has not started");
        // If the protected twin does not start, the invariants say so.
        let is_ready = |play: &Self| is_up(&play.protected) && play.protected.is_operator_done();
        self.until(REST_LIMIT, is_ready).await?;
        self.began = time::now();
        Ok(())
    }

    /// Waits until the invariants about the end have held for long enough that no late crash or
    /// exit is still to come, or until the time limit.
    async fn await_end(&mut self) -> Result<()> {
        let hold = match self.scenario.application.role {
            Role::Worker { recycle_seconds } => seconds(recycle_seconds) + QUIET,
            _ if self.content.flaw.is_some() => FIRST_MEMBER_CRASH + QUIET,
            _ => 3 * QUIET,
        };
        let (mut waited, mut held) = (Duration::ZERO, Duration::ZERO);
        while held < hold && (waited < END_LIMIT || !held.is_zero()) {
            let counted = self.step().await?;
            let twins = [&self.protected.timeline, &self.plain.timeline];
            let end = invariants::End::after(self.scenario, &self.occurrences, twins);
            let is_well = self.protected.is_operator_done() && end.is_settled();
            held = if is_well {
                held + counted
            } else {
                Duration::ZERO
            };
            waited += counted;
        }
        Ok(())
    }

    fn history(&self) -> Result<History> {
        let audit = self.site.audit(&self.protected.namespace.name)?;
        Ok(History {
            began: self.began,
            ended: time::now(),
            occurrences: self.occurrences.clone(),
            protected: self.protected.timeline.clone(),
            plain: self.plain.timeline.clone(),
            waits: self.waits.clone(),
            endings: audit.endings,
            creations: self.protected.known_pods.len(),
            has_missed_webhook: audit.has_missed_webhook,
            operator_absence: self.site.absence_since(self.began),
            absences: self.site.absences(),
            lag: self.lag,
        })
    }

    async fn cause(&mut self, event: Event) -> Result<()> {
        let has_template = self
            .scenario
            .workload
            .releases
            .settings
            .changes_the_template();
        match event {
            Event::GoodChange | Event::BadChange(_) if has_template => {
                self.change_sources(event).await?;
                self.set_template().await?;
            }
            Event::Protection => {
                self.protected.protect().await?;
                self.plain.restart().await?;
            }
            Event::GoodChange | Event::BadChange(_) | Event::Rotation { .. } => {
                self.change_sources(event).await?;
                if self.scenario.config.is_none() {
                    self.pass(SETTLE_TIME).await?;
                    self.plain.restart().await?;
                }
            }
            Event::Release { with_good_change } => {
                if with_good_change {
                    self.change_sources(Event::GoodChange).await?;
                }
                self.version.release += 1;
                self.set_template().await?;
            }
            Event::Deploy(deploy) => self.deploy(deploy).await?,
            Event::Guest(guest) => self.start_guest(guest).await?,
            Event::TakeBack => {
                let password = self.content.password;
                (self.version, self.content) = self.before_deploy;
                self.content.password = password;
                self.write_sources().await?;
                self.set_template().await?;
            }
            Event::Downgrade => {
                self.version.release = self.version.release.saturating_sub(1);
                self.set_template().await?;
            }
            Event::BrokenImage => self.set_defect(Some(Defect::Image)).await?,
            Event::BadVariable => self.set_defect(Some(Defect::Variable)).await?,
            Event::FailingRequests => self.set_defect(Some(Defect::Requests)).await?,
            Event::Revert => self.set_defect(None).await?,
            Event::OrphaningRecreation => self.recreate_over_pods().await?,
            Event::CanaryLoss => self.delete_canary().await?,
            Event::Recreation => self.recreate().await?,
            Event::Refusal { seconds: length } => self.refuse_pods(seconds(length)).await?,
            Event::ApiOutage(outage) => self.lose_api_server(outage).await?,
            Event::OperatorStop => {
                let is_stopped = |play: &Self| play.site.stop_operator();
                self.until(REST_LIMIT, is_stopped).await?;
            }
            _ => {
                if let Event::Scale { replicas } = event {
                    self.version.replicas = replicas;
                }
                let (content, version) = (self.content, self.version);
                for twin in self.twins() {
                    disturb(twin, event, content, version).await?;
                }
            }
        }
        Ok(())
    }

    async fn deploy(&mut self, deploy: Deploy) -> Result<()> {
        self.before_deploy = (self.version, self.content);
        self.version.release += 1;
        self.version.key += u32::from(deploy.keys != KeyChange::Same);
        self.content.keys.last = self.version.key;
        if deploy.keys == KeyChange::Renamed {
            self.content.keys.first = self.version.key;
        }
        let change = deploy.flaw.map_or(Event::GoodChange, Event::BadChange);
        if deploy.is_template_first {
            self.set_template().await?;
            self.pass(seconds(deploy.gap_seconds)).await?;
            self.change_sources(change).await
        } else {
            self.change_sources(change).await?;
            self.pass(seconds(deploy.gap_seconds)).await?;
            self.set_template().await
        }
    }

    async fn start_guest(&mut self, guest: Guest) -> Result<()> {
        self.before_deploy = (self.version, self.content);
        let mut version = self.version;
        if guest != Guest::Job {
            version.key += 1;
            self.content.keys.last = version.key;
        }
        if guest == Guest::Preview {
            self.content.keys.first = version.key;
        }
        self.change_sources(Event::GoodChange).await?;
        self.protected.start_guest(guest, version).await?;
        self.plain.start_guest(guest, version).await
    }

    async fn change_sources(&mut self, event: Event) -> Result<()> {
        if let Event::Rotation { early_seconds } = event {
            self.content.password += 1;
            let from = time::now() + seconds(early_seconds);
            for twin in self.twins() {
                twin.world.accepted_from.push(from);
            }
        } else {
            self.last_settings += 1;
            (self.content.settings, self.version.settings) =
                (self.last_settings, self.last_settings);
            self.content.flaw = match event {
                Event::BadChange(flaw) => Some(flaw),
                _ => None,
            };
        }
        self.write_sources().await
    }

    async fn write_sources(&mut self) -> Result<()> {
        self.plain.write_sources(self.content).await?;
        self.protected.write_sources(self.content).await
    }

    async fn set_defect(&mut self, defect: Option<Defect>) -> Result<()> {
        self.version.defect = defect;
        self.set_template().await
    }

    async fn set_template(&self) -> Result<()> {
        self.protected.set_template(self.version).await?;
        self.plain.set_template(self.version).await
    }

    /// Deletes no pod if the change gets no canary, or has been taken back already.
    async fn delete_canary(&mut self) -> Result<()> {
        let canary = |play: &Self| {
            let mut pods = play.protected.pods.iter();
            pods.position(|pod| pod.files() == Some(play.content))
        };
        let is_decided = |play: &Self| canary(play).is_some() || play.protected.is_operator_done();
        self.until(CANARY_LIMIT, is_decided).await?;
        let Some(index) = canary(self) else {
            return Ok(());
        };
        for twin in self.twins() {
            if let Some(pod) = twin.pods.get(index) {
                let path = format!("pods/{}", pod.name);
                twin.namespace.delete(&path, &Value::Null).await?;
            }
        }
        Ok(())
    }

    async fn refuse_pods(&mut self, length: Duration) -> Result<()> {
        self.enforce("restricted").await?;
        self.pass(SETTLE_TIME).await?;
        for twin in self.twins() {
            if let Some(pod) = twin.pods.last() {
                twin.namespace
                    .delete(&format!("pods/{}", pod.name), &Value::Null)
                    .await?;
            }
        }
        self.pass(length).await?;
        self.enforce("privileged").await
    }

    async fn enforce(&mut self, level: &str) -> Result<()> {
        let patch = json!({"metadata": {"labels": {"pod-security.kubernetes.io/enforce": level}}});
        for twin in self.twins() {
            twin.namespace
                .patch(&format!("namespaces/{}", twin.namespace.name), &patch)
                .await?;
        }
        Ok(())
    }

    async fn recreate_over_pods(&mut self) -> Result<()> {
        for twin in self.twins() {
            twin.orphan_pods().await?;
        }
        let mut waited = Duration::ZERO;
        while !(self.protected.read_workload().await?.is_null()
            && self.plain.read_workload().await?.is_null())
        {
            ensure!(waited < REST_LIMIT, "a deleted workload stays");
            waited += self.step().await?;
        }
        self.protected.adopt_pods(self.version).await?;
        self.plain.adopt_pods(self.version).await
    }

    async fn recreate(&mut self) -> Result<()> {
        for twin in self.twins() {
            twin.delete_workload().await?;
        }
        let is_empty = |play: &Self| play.protected.pods.is_empty() && play.plain.pods.is_empty();
        ensure!(
            self.until(REST_LIMIT, is_empty).await?,
            "the pods of a deleted workload stay"
        );
        let version = self.version;
        for twin in self.twins() {
            twin.create_workload(version).await?;
        }
        Ok(())
    }

    fn twins(&mut self) -> [&mut Twin<'a>; 2] {
        [&mut self.protected, &mut self.plain]
    }

    fn is_calm(&self) -> bool {
        time::now() >= self.plain.world.calm_at()
    }

    fn is_at_rest(&self) -> bool {
        let last_event = self.occurrences.last().map_or(self.began, |last| last.at);
        let last = self.protected.timeline.last();
        let last_change = last.at.max(last_event).max(self.plain.world.calm_at());
        time::now() >= last_change + QUIET
            && !last.is_in_flux()
            && self.protected.is_operator_done()
    }

    async fn pass(&mut self, span: Duration) -> Result<()> {
        self.until(span, |_| false).await.map(drop)
    }

    /// Plays the pods until a condition holds, and returns whether that was within the limit.
    async fn until(&mut self, limit: Duration, holds: impl Fn(&Self) -> bool) -> Result<bool> {
        let mut waited = Duration::ZERO;
        while waited < limit {
            waited += self.step().await?;
            if holds(self) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Plays the pods of both twins once, and returns the time that counts towards a wait.
    async fn step(&mut self) -> Result<Duration> {
        let before = time::now();
        sleep(TICK).await;
        self.site.tend_operator()?;
        tokio::try_join!(self.protected.step(), self.plain.step())?;
        let took = time::now().saturating_sub(before);
        self.lag = self.lag.max(took.saturating_sub(TICK));
        Ok(took.min(LONGEST_COUNTED_STEP))
    }
}

/// Causes an event that is the same for both twins, and that needs no wait.
async fn disturb(
    twin: &mut Twin<'_>,
    event: Event,
    content: Content,
    version: Version,
) -> Result<()> {
    let now = time::now();
    let mut pods = twin.pods.iter_mut().filter(|pod| pod.is_on_live_node());
    match event {
        Event::Replace => twin.replace(version).await?,
        Event::Restart => twin.restart().await?,
        Event::FullQuota => twin.fill_quota().await?,
        Event::QuotaLifted => twin.lift_quota().await?,
        Event::Scale { replicas } => twin.patch_spec(json!({"replicas": replicas})).await?,
        Event::UnusedKey => twin.write_unused_key(version).await?,
        Event::Revocation => twin.world.oldest_password = content.password,
        Event::Outage { seconds: count } => twin.world.database_back_at = now + seconds(count),
        Event::UncleanState => twin.world.needs_recovery = true,
        Event::NodeLoss => twin.lost_node = Some(NODES[0].to_owned()),
        Event::NodeOutage {
            node,
            seconds: count,
        } => {
            let back_at = count.map(|count| now + seconds(count));
            twin.node_outage = Some((NODES[node], now..back_at.unwrap_or(Time::MAX)));
            twin.world.node_back_at = back_at.unwrap_or_default();
        }
        Event::Abort => guests::remove_preview(&twin.namespace).await?,
        Event::StrayCrash => {
            if let Some(pod) = pods.next() {
                pod.container.exit(1, now);
            }
        }
        Event::Drain => {
            if let Some(pod) = pods.next() {
                pod.evict(&twin.namespace).await?;
            }
        }
        Event::FullCluster => {
            twin.room = version.replicas - 1;
            for pod in pods.skip(twin.room) {
                let path = format!("pods/{}", pod.name);
                twin.namespace.delete(&path, &Value::Null).await?;
            }
        }
        _ => anyhow::bail!("{event:?} differs between the twins"),
    }
    Ok(())
}
