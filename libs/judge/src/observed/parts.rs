//! The parts that a pod can play in a trial, and the table of what each part may do. A new part
//! needs a row here to compile.

/// The part that a pod plays. `decide::parts::assign` chooses it for each decision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Part {
    /// Nothing sets it apart.
    #[default]
    Ordinary,
    /// It has the new pod spec of a release, or a restart starts it on the change.
    New,
    /// A release is replacing it.
    Replaced,
    /// It has the new pod spec, whose content is not published. The published files were not
    /// written for it, so its failures say nothing about them.
    Unsuited,
    /// It may get a candidate, but says nothing about it: a Job's pod beside serving pods, or a new
    /// pod that has yet to work on any files.
    Aside,
    /// Its node does not answer, or has only just come back.
    Away,
    /// The same for a pod that a release is replacing.
    ReplacedAway,
    /// It runs without being ready, as that many pods did before the change.
    Standby,
    /// A halt keeps it from running.
    ShutOut,
    /// It gets no files until the first pod of its restart has passed.
    Waiting,
    /// It has ended for good, because it has exceeded its own limits or a container has failed.
    Failed,
    /// It asks for the config, but has yet to report, or the selector does not have it.
    Unlisted,
}

/// How a pod gets a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reception {
    /// As new files while it runs.
    Files,
    /// By its replacement, since its content was fixed when it was created.
    Replacement,
}

/// What a part may do.
#[derive(Clone, Copy, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "the columns of a table")]
pub struct Rights {
    /// Rules count it among the pods of its workload, and compare it with them.
    pub takes_part: bool,
    /// A step may choose it as a canary.
    pub can_be_chosen: bool,
    /// It is a witness in a step that gives it the candidate.
    pub tries: bool,
    /// Its health and its refusals count against the files that it has.
    pub judges: bool,
    /// It keeps its vote, and keeps the record of its pod spec alive.
    pub is_enrolled: bool,
    /// A new pod of its workload votes in its place.
    pub has_proxy: bool,
    /// The status counts it.
    pub is_counted: bool,
}

impl Rights {
    /// The rights of a part, for a pod that gets changes in this way.
    #[must_use]
    pub const fn of(part: Part, reception: Reception) -> Self {
        use Reception::{Files, Replacement};
        const Y: bool = true;
        const N: bool = false;
        #[rustfmt::skip]
        #[allow(clippy::match_same_arms, reason = "the rows of a table")]
        let [takes_part, can_be_chosen, tries, judges, is_enrolled, has_proxy, is_counted] = match (part, reception) {
            //                                   takes chosen tries judges enrolled proxy counted
            (Part::Ordinary | Part::New, _)  => [Y,    Y,     Y,    Y,     Y,       N,    Y],
            (Part::Replaced, _)              => [Y,    N,     N,    N,     Y,       Y,    Y],
            (Part::Unsuited, _)              => [Y,    N,     Y,    N,     Y,       N,    Y],
            (Part::Aside, _)                 => [Y,    N,     N,    Y,     Y,       N,    Y],
            (Part::Away, Files)              => [N,    N,     N,    N,     Y,       N,    N],
            // Its controller counts it, and waits for it during a rolling update.
            (Part::Away, Replacement)        => [Y,    N,     N,    Y,     Y,       N,    Y],
            (Part::ReplacedAway, _)          => [N,    N,     N,    N,     Y,       Y,    N],
            (Part::Standby, _)               => [N,    N,     N,    N,     N,       N,    Y],
            (Part::Failed, _)                => [N,    N,     N,    Y,     N,       N,    N],
            (Part::ShutOut | Part::Waiting | Part::Unlisted, _) => [N; 7],
        };
        Self {
            takes_part,
            can_be_chosen,
            tries,
            judges,
            is_enrolled,
            has_proxy,
            is_counted,
        }
    }
}
