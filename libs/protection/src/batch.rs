//! Keeps the first batch of a Deployment at two pods, by lowering the defaults of its strategy for
//! as long as it waits.
//!
//! The values are percentages that no manifest is likely to have. Helm 3 writes no field that
//! already has the value of its manifest, and we would later restore the default over it.

/// The fields of a Deployment's rolling update.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    /// `maxSurge`.
    pub surge: Limit,
    /// `maxUnavailable`.
    pub unavailable: Limit,
    /// How many pods the manifest demands to stay available.
    pub min_available: usize,
    /// Whether the annotation names a field as lowered that is not.
    pub has_stale_mark: bool,
}

/// One of those fields.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Limit {
    /// The manifest sets it, or the workload has no such field.
    #[default]
    Own,
    /// It has the default of Kubernetes.
    Default,
    /// Quorate has lowered that default to this value.
    Lowered(String),
}

/// The batch that a Deployment with so many replicas is to have. `earlier` is that before a write
/// which may have dropped the lowered fields.
#[must_use]
pub fn wanted([present, earlier]: [&Batch; 2], replicas: usize, waits: bool) -> Batch {
    let next = |present: &Limit, earlier: &Limit, lowered: Option<String>| match (present, earlier)
    {
        (Limit::Own, _) => Limit::Own,
        _ if !waits => Limit::Default,
        // A larger share would cost an old pod when an autoscaler shrinks the Deployment.
        (_, Limit::Lowered(_)) => earlier.clone(),
        _ => lowered.map_or(Limit::Default, Limit::Lowered),
    };
    // Kubernetes rounds this share up, and the other one down.
    let surge = match replicas {
        0..=4 => None,
        5..=100 => Some("1%".to_owned()),
        _ => Some("1".to_owned()),
    };
    let unavailable = match replicas {
        0..=7 => None,
        10 | 11 => Some(11),
        200.. if present.surge != Limit::Own => Some(0),
        _ => Some(100_usize.div_ceil(replicas)),
    };
    let unavailable = unavailable.map(|share| format!("{share}%"));
    Batch {
        surge: next(&present.surge, &earlier.surge, surge),
        unavailable: next(&present.unavailable, &earlier.unavailable, unavailable),
        has_stale_mark: false,
        ..present.clone()
    }
}

/// The same for a write that begins no rollout, and so lowers nothing. Kubernetes shares out the
/// replicas plus the surge, so a lower surge would cost an old pod at the next scaling.
#[must_use]
pub fn kept(batches: [&Batch; 2], waits: bool) -> Batch {
    wanted(batches, 0, waits)
}
