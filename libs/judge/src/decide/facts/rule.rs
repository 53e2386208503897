//! The names of the rules that choose an action. The folder `rules` has their order.

/// The rule that has chosen an action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// The records of the published Secret lag behind the sources, or behind this version.
    RecordsOutdated,
    /// The candidate has values that the sources no longer have, or that must not go on alone.
    CandidateUnwanted,
    /// A change of the inputs shows in no file, and has just been stored.
    InputsStored,
    /// Pinned content needs a revision of its own before an independent value passes the pin.
    PinLacksRevision,
    /// Another rejection blocks the desired content, or a further try has other content.
    RejectionFollows,
    /// The sources have changed without an effect on the files, or a person lets their change go
    /// on.
    SourcesNoted,
    /// A change that no pod has tried here has failed in another reader of its source.
    FailedElsewhere,
    /// That failure no longer keeps the change from the pods.
    FailureElsewhereOver,
    /// The pod specs, restarts or Jobs of the workloads have changed.
    ReleasesChanged,
    /// Another object has the name of the published Secret.
    NameTaken,
    /// The config has `spec.suspend`.
    Suspended,
    /// The operator does not look at the protected workload.
    ProtectionRefused,
    /// A person rolls the last change back.
    Undone,
    /// The release of a protected workload begins or ends its trial or its halt.
    ReleaseAdvances,
    /// The standbys or the gates of a protected workload at rest have changed.
    BaselineChanged,
    /// The pods of a protected workload have worked with the published content.
    ContentProven,
    /// A pod with a sidecar has started on the published revision.
    StartSucceeded,
    /// A new pod spec tries content that its predecessor has rejected.
    NewPodSpec,
    /// A pin or contradictory rules end the active rollout.
    RolloutOverruled,
    /// The config has `spec.pin`.
    Pinned,
    /// `spec.rollout` is contradictory.
    RolloutInvalid,
    /// There is no published Secret.
    NothingPublished,
    /// The candidate is gone, or newer content or other rules replace it.
    CandidateSuperseded,
    /// Other inputs give the files of the candidate.
    InputsChanged,
    /// Pods, gates or a person reject the candidate.
    CandidateFails,
    /// The protected Deployment whose release came with the candidate has halted.
    ReleaseHalted,
    /// The published revision fails while the candidate does not.
    PublishedRevisionFails,
    /// The canary pods may have left the candidate, because nobody has confirmed their step.
    StepLapsed,
    /// The step needs its next confirmation.
    StepConfirmed,
    /// The rollout waits for pods, gates, a person or the bake time.
    CandidateWaits,
    /// The rollout chooses pods, begins a step, pauses or resumes.
    RolloutAdvances,
    /// A canary pod whose node does not answer gets a successor.
    CanaryReplaced,
    /// The candidate cures failing pods, so its step ends early.
    CandidateCures,
    /// The candidate has passed.
    CandidateAccepted,
    /// The candidate has exceeded its deadline.
    CandidateTimesOut,
    /// The bake time of the published revision ends without a trial.
    BakeSkipped,
    /// The bake time begins anew, because the clock was set back.
    ClockSetBack,
    /// The published revision fails in its bake time.
    BakeFails,
    /// The bake time goes on.
    Baking,
    /// The published revision has passed its bake time.
    BakePassed,
    /// The published revision has failed, and gets its remedy.
    VerdictStands,
    /// The layers or the files are invalid.
    LayersInvalid,
    /// The sources no longer have the change that was rolled back.
    ChangeReverted,
    /// No candidate is coming to inherit the canary pods of an interrupted rollout.
    InterruptionOver,
    /// The published files now come from other layers or sources.
    ProvenanceChanged,
    /// The published content is the desired one.
    UpToDate,
    /// The old files give a line of the log that was taken for a refusal.
    UsualLinesLearned,
    /// Pods fail on the restored revision too, so a still older one is restored.
    OlderRevisionTried,
    /// A change that was rolled back is tried again.
    ChangeReturns,
    /// The record of a rollback gets a sign of an outage, or the present inputs.
    RejectionAmended,
    /// The desired content stays rolled back.
    ChangeStaysRejected,
    /// The desired content becomes a candidate, and its rollout begins.
    ChangeProposed,
    /// The desired content needs no candidate.
    ChangePublished,
    /// Requests fail during the observation period.
    RequestsFail,
    /// The pods of a protected workload at rest fail a gate that has passed before.
    GateFailsAtRest,
    /// New content waits until the history has a revision to go back to.
    HistoryIncomplete,
    /// Pods have failed with the published revision, which stays.
    BlameRecorded,
    /// A pod moves to older files, or back from them.
    FallbackAdvances,
    /// `spec.freshness` or `spec.headTemplate` has changed.
    MetadataChanged,
    /// No rollout and no pod needs the candidate.
    CandidateUnused,
    /// The published revision has passed a trial for which another config waits.
    AwaitedTrialPassed,
}
