//! What each cause of a verdict means for the rules. A new cause needs a row here to compile.

use quorate_crds::RollbackCause;

/// The properties of a cause.
#[derive(Clone, Copy)]
#[allow(clippy::struct_excessive_bools, reason = "the columns of a table")]
pub struct Traits {
    /// Any outage looks the same, so no pod that may recover is ended for it.
    pub is_weak_evidence: bool,
    /// It can show late, so an earlier change that is still observed may be to blame.
    pub can_be_late: bool,
    /// Pods do not refute it by staying ready.
    pub outlasts_readiness: bool,
    /// A person or a check has refused the content, so no failure of other content brings it back.
    pub is_refusal: bool,
    /// Pods that worked have stopped working, as they do with a password that is not valid.
    pub may_be_a_password: bool,
}

impl Traits {
    /// The properties of this cause.
    #[must_use]
    pub const fn of(cause: RollbackCause) -> Self {
        use RollbackCause as Cause;
        let none = Self {
            is_weak_evidence: false,
            can_be_late: false,
            outlasts_readiness: false,
            is_refusal: false,
            may_be_a_password: false,
        };
        let broken = Self {
            may_be_a_password: true,
            ..none
        };
        #[rustfmt::skip]
        let traits = match cause {
            Cause::Aborted => Self { outlasts_readiness: true, is_refusal: true, ..none },
            Cause::VotedDown | Cause::RefusedByCanary | Cause::RefusedBeforeRestart => Self { is_refusal: true, ..none },
            Cause::Gate => Self { outlasts_readiness: true, ..broken },
            Cause::Crashed => Self { can_be_late: true, ..broken },
            Cause::NeverWorked | Cause::Unready => Self { is_weak_evidence: true, can_be_late: true, ..broken },
            Cause::SharedOutage => Self { is_weak_evidence: true, ..broken },
            Cause::Deadline => Self { is_weak_evidence: true, ..none },
            Cause::Rejected | Cause::Elsewhere | Cause::Unknown => none,
        };
        traits
    }
}
