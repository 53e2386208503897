//! What the operator has observed of a config, its pods and its workloads, as plain data.

mod change_cause;
mod configs;
mod delivery;
mod gates;
pub mod health;
pub mod jobs;
pub mod logs;
pub mod outputs;
mod parts;
pub mod peers;
pub mod plain_pods;
mod pods;
pub mod protections;
mod published;
mod refused_pods;
mod selected;
mod sight;
mod signal;
mod snapshot;
mod sources;
mod templates;
mod versions;
mod writes;

pub use change_cause::change_cause;
pub use configs::{
    AccessStatus, Family, Withheld, WithheldReason, config_ref, is_generated, key_of, target_of,
};
pub use delivery::{Checks, Delivery, OutputPass};
pub use gates::{Endpoints, GateError, GateResult, GateState, OldAnswers};
pub use parts::{Part, Reception, Rights};
pub use pods::{Pod, Reload, ReplicaReport};
pub use published::{Published, versioned, watched};
pub use refused_pods::RefusedPods;
pub use selected::{Member, Members, Size};
pub use sight::{Blindness, Gap, Sight};
pub use signal::{Answer, Signal};
pub use snapshot::{
    ArchiveFailure, Assessment, HeadSnapshot, Log, LogEntry, ObservedCandidate, ObservedHead,
    PublishedHead, Version,
};
pub use sources::{SourceChange, SourceContent, SourceSnapshot, SourceWrite, Writer, kubectl_name};
pub use templates::{
    Availability, Marks, Succession, TEMPLATE_BUDGET, Template, TemplateKind, Templates,
    WorkloadsUnknown,
};
pub use versions::{
    Acceptance, COPY_INFIX, Deployer, ObservedWorkload, ShownVerdict, TemplateId, TemplateVersion,
    revision_name,
};
pub use writes::{LastWrite, Tool};
