//! What a seed stands for: a workload, its application, and events.

use std::fmt;

use quorate_harness::outage::Outage;

#[derive(Clone, Debug, PartialEq)]
pub struct Scenario {
    pub seed: u64,
    pub workload: Workload,
    pub application: Application,
    /// The config that the pods read with a sidecar. Without one, the workload is protected.
    pub config: Option<Config>,
    pub steps: Vec<Step>,
}

/// A config that pods read with a sidecar, while their twins mount its sources.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Config {
    pub rollout: Rollout,
    pub reload: Reload,
    pub has_selector: bool,
}

/// The `rollout` of such a config, but for the workload's [`Gate`].
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Rollout {
    /// Immediate, and nothing else.
    AtOnce,
    /// A Canary without steps of its own.
    DefaultSteps,
    /// A Canary with one step of one pod.
    OwnSteps,
    /// With a bake time.
    Immediate,
    /// With the same.
    Quorum,
}

impl Rollout {
    pub const fn is_canary(self) -> bool {
        matches!(self, Self::DefaultSteps | Self::OwnSteps)
    }
}

/// How a running application learns of new files.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Reload {
    Watch,
    Hook,
    /// The hook also refuses files with which it cannot log in to the database.
    HookWithLogin,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Workload {
    pub kind: Kind,
    pub replicas: usize,
    /// Whether a disruption budget allows only one unavailable pod.
    pub has_budget: bool,
    pub sources: SourceUse,
    /// Whether the service account lists the Secrets of its pods, so that admission refuses copies.
    pub refuses_copies: bool,
    pub releases: Releases,
}

/// How changes are shipped.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Releases {
    pub settings: Delivery,
    /// Whether `quorate.io/protect` is `releases`.
    pub are_guarded: bool,
    pub gate: Gate,
    /// Whether a tool waits for each release of a Deployment, and rolls a failed one back.
    pub has_tool: bool,
}

/// A gate that asks each pod, which is an HTTP gate unless it says otherwise.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum Gate {
    #[default]
    Absent,
    /// A pod passes while it works, and its database is there.
    Answered,
    /// No pod takes the connection, as behind a mesh.
    Unreachable,
    /// A `metrics` gate. A pod counts its requests as failed when it would fail an HTTP gate.
    ErrorRates,
    /// The pods declare these metrics, and no gate is listed.
    DeclaredMetrics,
}

impl Gate {
    /// Whether the pods listen for it.
    pub const fn is_served(self) -> bool {
        !matches!(self, Self::Absent | Self::Unreachable)
    }
}

/// Where new settings are written, and whether the pod template changes with them.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum Delivery {
    #[default]
    InPlace,
    /// In place, with a checksum in the pod template.
    Checksum,
    /// Into a ConfigMap with a new name.
    GeneratedNames,
    /// Into an optional ConfigMap, which is absent at first and outweighs the other.
    OptionalSource,
}

impl Delivery {
    pub const fn changes_the_template(self) -> bool {
        matches!(self, Self::Checksum | Self::GeneratedNames)
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    Deployment(Strategy),
    StatefulSet {
        spelling: Spelling,
        is_parallel: bool,
        first_ordinal: usize,
    },
    DaemonSet {
        max_unavailable: usize,
    },
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Strategy {
    /// A surplus pod starts before an old one ends.
    Surge,
    /// The manifest sets no strategy.
    Default,
    NoSurge {
        max_unavailable: usize,
    },
    Recreate,
}

/// The ways to write a StatefulSet's rolling update, which its controller does not treat alike.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Spelling {
    Absent,
    TypeOnly,
    PartitionZero,
}

/// How pods use their ConfigMap and their Secret.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum SourceUse {
    EnvFrom,
    Variables,
    Volumes,
    SubPaths,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Application {
    pub role: Role,
    pub database: DatabaseUse,
    pub start_seconds: u64,
    /// Whether it reads its volumes again when they change.
    pub reloads: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Role {
    Server,
    /// One of three, which is ready only while two of them run.
    QuorumMember,
    /// Only the oldest running pod is ready, and the others stand by.
    Leader,
    /// Its database is a protected StatefulSet, which reads its password from the same Secret.
    Client,
    /// It has no probe, and exits with 0 after this time of work.
    Worker {
        recycle_seconds: u64,
    },
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum DatabaseUse {
    Never,
    /// It exits if it cannot log in at its start.
    AtStart,
    /// It is unready whenever it cannot log in.
    InProbe,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Step {
    pub pause: Pause,
    pub event: Event,
}

/// What comes before an event.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Pause {
    Seconds(u64),
    /// The time until the operator has dealt with all earlier events.
    UntilRest,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Event {
    /// The running workload gets its protection, which replaces its pods once.
    Protection,
    GoodChange,
    BadChange(Flaw),
    /// A new image that works.
    Release {
        with_good_change: bool,
    },
    /// A new image together with new settings, for pods that read a config.
    Deploy(Deploy),
    /// The image and the settings from before the last [`Self::Deploy`] return together.
    TakeBack,
    BrokenImage,
    /// A new value of a variable in the pod template, with which each run works only for a while.
    BadVariable,
    /// Such a value with which the pods are ready, and fail each request.
    FailingRequests,
    /// `kubectl replace` with the same manifest.
    Replace,
    /// The pod template before the broken one returns.
    Revert,
    /// The image before the last good release returns.
    Downgrade,
    /// The tool takes a failed release back. No seed draws this event.
    Rollback,
    /// A key changes that no container gets.
    UnusedKey,
    /// `kubectl rollout restart`.
    Restart,
    /// A new password, which the database accepts after this time.
    Rotation {
        early_seconds: u64,
    },
    /// The database refuses all passwords but the newest.
    Revocation,
    /// The database is away. The next events do not wait for its return.
    Outage {
        seconds: u64,
    },
    /// The next start needs a long recovery, which begins anew if it is interrupted.
    UncleanState,
    /// One container crashes once.
    StrayCrash,
    /// The oldest pod is evicted.
    Drain,
    /// The first pod that has the newest files is deleted, and so is its twin.
    CanaryLoss,
    Scale {
        replicas: usize,
    },
    /// The cluster loses the room for one pod, whose successor stays Pending.
    FullCluster,
    /// The kubelet of one pod never answers again.
    NodeLoss,
    /// A node is cut off, and Kubernetes marks it only after a while. Without a time, it stays
    /// away.
    NodeOutage {
        node: usize,
        seconds: Option<u64>,
    },
    /// A pod of another controller starts together with new settings.
    Guest(Guest),
    /// The pod of [`Guest::Preview`] is removed, and its settings stay.
    Abort,
    /// The workload is deleted and applied again.
    Recreation,
    /// A StatefulSet is deleted with `--cascade=orphan`, and applied again.
    OrphaningRecreation,
    /// The API server refuses all new pods, and the newest pod is lost meanwhile.
    Refusal {
        seconds: u64,
    },
    /// The operator is killed. The next events do not wait for its return.
    OperatorStop,
    /// The API server is away. The next events wait until the pods have got over that.
    ApiOutage(ApiOutage),
    /// A quota leaves no room for a further Secret.
    FullQuota,
    /// That quota is removed.
    QuotaLifted,
}

/// An outage of the API server, and what it does to the pods of one scenario.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ApiOutage {
    pub shared: SharedOutage,
    /// How long after its end kubelet reports again.
    pub report_seconds: u64,
    /// The applications that exit during it, as after a lost election.
    pub exits: Exits,
    pub restarts_sidecars: bool,
}

/// The part of an outage that is the same for all scenarios on a control plane.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct SharedOutage {
    pub kind: Outage,
    pub seconds: u64,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Exits {
    Nobody,
    /// A pod with the newest content, or else the oldest one.
    Canary,
    Everybody,
}

/// A pod that reads the config beside the workload.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Guest {
    Job,
    /// It needs a key that its settings add.
    SecondDeployment,
    /// A new version of the workload, as Argo Rollouts starts it. Its settings rename a key.
    Preview,
}

/// A new version of the program, and the settings that are written for it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Deploy {
    pub keys: KeyChange,
    pub flaw: Option<Flaw>,
    pub is_template_first: bool,
    /// The time between the two writes.
    pub gap_seconds: u64,
}

/// Which key the new version needs.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum KeyChange {
    /// That of its predecessor.
    Same,
    /// A new one, beside which the settings keep the old one.
    Added,
    /// A new one, which takes the place of the old one.
    Renamed,
}

/// The numbered keys that some settings have. Each version of the program needs one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Keys {
    pub first: u32,
    pub last: u32,
}

impl Keys {
    pub const INITIAL: Self = Self { first: 0, last: 0 };

    pub const fn has(self, key: u32) -> bool {
        self.first <= key && key <= self.last
    }
}

/// What is wrong with a pod template.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Defect {
    Image,
    Variable,
    Requests,
}

/// What bad settings do to an application.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    Crash,
    NeverReady,
    /// Each run works for a while.
    LateCrash,
    /// Only a StatefulSet's first member crashes, from some time after its first start.
    FirstMemberCrash,
    /// Kubelet cannot create the container.
    Uncreatable,
    /// The pod is ready, and fails each request.
    FailsRequests,
    /// A reload refuses the settings and changes nothing, and a start fails on them.
    Refused,
    /// The same, but the process keeps the bad value, and so refuses all later files too.
    RefusedButKept,
}

impl Flaw {
    pub const ALL: [Self; 8] = [
        Self::Crash,
        Self::NeverReady,
        Self::LateCrash,
        Self::FirstMemberCrash,
        Self::Uncreatable,
        Self::FailsRequests,
        Self::Refused,
        Self::RefusedButKept,
    ];
}

/// What a pod reads from its ConfigMap and its Secret. Settings and passwords are numbered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Content {
    pub settings: u32,
    pub flaw: Option<Flaw>,
    pub password: u32,
    pub keys: Keys,
}

impl Scenario {
    pub fn events(&self) -> impl Iterator<Item = Event> {
        self.steps.iter().map(|step| step.event)
    }

    pub fn has(&self, wanted: Event) -> bool {
        self.events().any(|event| event == wanted)
    }

    /// Whether pods start together with new settings, and with an unchanged image or as guests.
    pub fn has_start_with_change(&self) -> bool {
        self.workload.releases.settings == Delivery::Checksum
            || (self.events()).any(|event| matches!(event, Event::Restart | Event::Guest(_)))
    }

    pub fn api_outage(&self) -> Option<ApiOutage> {
        self.events().find_map(|event| match event {
            Event::ApiOutage(outage) => Some(outage),
            _ => None,
        })
    }

    pub fn has_deploy(&self) -> bool {
        self.events().any(|event| matches!(event, Event::Deploy(_)))
    }
}

impl Workload {
    /// Whether it can serve while one pod tries other content.
    pub const fn can_spare_a_pod(&self) -> bool {
        match self.kind {
            Kind::Deployment(Strategy::Surge | Strategy::Default) => true,
            Kind::Deployment(Strategy::Recreate) => false,
            _ => self.replicas > 1,
        }
    }

    pub const fn has_surplus_pods(&self) -> bool {
        matches!(
            self.kind,
            Kind::Deployment(Strategy::Surge | Strategy::Default)
        )
    }

    pub fn is_rolling_deployment(&self) -> bool {
        matches!(self.kind, Kind::Deployment(strategy) if strategy != Strategy::Recreate)
    }

    pub const fn is_stateful(&self) -> bool {
        matches!(self.kind, Kind::StatefulSet { .. })
    }
}

impl Application {
    pub const fn has_probe(&self) -> bool {
        !matches!(self.role, Role::Worker { .. })
    }

    /// The number of pods without which the workload is down.
    pub const fn needed_pods(&self) -> usize {
        match self.role {
            Role::QuorumMember => 2,
            Role::Server | Role::Leader | Role::Client | Role::Worker { .. } => 1,
        }
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(out, "seed {}", self.seed)?;
        writeln!(out, "  {:?}\n  {:?}", self.workload, self.application)?;
        if let Some(config) = self.config {
            writeln!(out, "  {config:?}")?;
        }
        for Step { pause, event } in &self.steps {
            match pause {
                Pause::Seconds(seconds) => writeln!(out, "  after {seconds} s: {event:?}")?,
                Pause::UntilRest => writeln!(out, "  at rest: {event:?}")?,
            }
        }
        Ok(())
    }
}

impl fmt::Display for Content {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "s{}p{}", self.settings, self.password)?;
        if self.keys != Keys::INITIAL {
            write!(out, "k{}-{}", self.keys.first, self.keys.last)?;
        }
        self.flaw.map_or(Ok(()), |flaw| write!(out, "/{flaw:?}"))
    }
}
