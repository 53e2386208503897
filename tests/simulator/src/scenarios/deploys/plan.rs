//! What a seed draws for a deploy.

use serde_json::{Value, json};

use super::{FIRST, Version};
use crate::{dice, scenarios::protection::controller::Shape};

/// The rules of the config.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rules {
    Canary,
    OwnSteps,
    Immediate,
    Quorum,
    Absent,
}

/// What follows a deploy, after so many seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sequel {
    Nothing,
    Rollback {
        after: u64,
    },
    Correction {
        after: u64,
    },
    Outage {
        after: u64,
        seconds: u64,
    },
    Rotation {
        after: u64,
    },
    /// A new password comes just before the second write.
    RotationBetween,
    /// Two new passwords while a bad deploy is stuck, and then its correction.
    RotationsWhileStuck,
}

#[derive(Clone, Copy, Debug)]
pub struct Plan {
    pub shape: Shape,
    pub replicas: usize,
    pub rules: Rules,
    /// Whether a reload hook refuses files that lack the key. Otherwise the application crashes.
    pub has_hook: bool,
    pub next: Version,
    pub is_template_first: bool,
    /// The seconds between the two writes.
    pub gap: u64,
    pub sequel: Sequel,
    /// Whether the usual faults of the simulator strike during the deploy.
    pub has_faults: bool,
}

impl Rules {
    pub fn is_canary(self) -> bool {
        matches!(self, Self::Canary | Self::OwnSteps | Self::Absent)
    }
}

impl Plan {
    pub fn random() -> Self {
        let plan = Self::even();
        if dice::chance(0.25) {
            plan.in_a_corner()
        } else {
            plan
        }
    }

    /// Makes it one of the combinations that the judge has special rules for. Even draws need
    /// hundreds of seeds for each.
    fn in_a_corner(self) -> Self {
        let new_key = Version {
            needs: "new",
            keys: "new",
            quality: "good",
            ..self.next
        };
        let settings_first = Self {
            replicas: self.replicas.max(2),
            next: new_key,
            is_template_first: false,
            gap: 12,
            sequel: Sequel::Nothing,
            ..self
        };
        dice::pick(&[
            // The members crash on the settings, so their controller stands still.
            Self {
                shape: Shape::StatefulSet,
                rules: Rules::Immediate,
                has_hook: false,
                ..settings_first
            },
            // A password comes while such members are being replaced.
            Self {
                shape: Shape::StatefulSet,
                rules: Rules::Immediate,
                has_hook: false,
                replicas: 3,
                is_template_first: true,
                gap: 2,
                sequel: Sequel::Rotation { after: 6 },
                has_faults: false,
                ..settings_first
            },
            // The old pods have rejected the settings, and a password is on trial without them.
            Self {
                rules: Rules::Canary,
                has_hook: true,
                sequel: Sequel::RotationBetween,
                ..settings_first
            },
            // A new pod votes on bad settings before it has any files.
            Self {
                shape: Shape::Rolling,
                rules: Rules::Quorum,
                next: Version {
                    image: self.next.image,
                    quality: "crash",
                    ..FIRST
                },
                is_template_first: self.is_template_first,
                gap: 0,
                ..settings_first
            },
        ])
    }

    fn even() -> Self {
        use Rules::{Absent, Canary, Immediate, OwnSteps, Quorum};
        let rules = dice::pick(&[Canary, Canary, Canary, OwnSteps, Immediate, Quorum, Absent]);
        let (needs, keys) = dice::pick(&[
            ("old", "old"),
            ("new", "old new"),
            ("new", "new"),
            ("new", "new"),
        ]);
        let is_bad = dice::chance(0.4);
        let next = Version {
            image: "web:2",
            needs,
            keys,
            quality: if is_bad { "crash" } else { "good" },
        };
        Self {
            shape: dice::pick(&[
                Shape::Rolling,
                Shape::Rolling,
                Shape::Recreate,
                Shape::StatefulSet,
                Shape::StatefulSet,
            ]),
            replicas: dice::pick(&[1, 2, 3, 3]),
            rules,
            has_hook: dice::chance(0.4),
            next,
            is_template_first: dice::chance(0.35),
            gap: dice::pick(&[0, 0, 2, 12]),
            sequel: sequel(next),
            has_faults: dice::chance(0.3),
        }
    }

    /// Whether the old members of a StatefulSet all crash on the new settings. Its controller then
    /// stands still without Quorate too.
    pub fn blocks_its_controller(self) -> bool {
        self.shape == Shape::StatefulSet
            && !self.has_hook
            && !self.rules.is_canary()
            && !self.next.keys.contains(FIRST.needs)
    }

    pub fn is_good(self) -> bool {
        self.next.quality == "good"
    }

    pub fn rollout(self) -> Value {
        match self.rules {
            Rules::Canary => json!({"strategy": "Canary", "stepBakeTime": "15s"}),
            Rules::OwnSteps => {
                json!({"strategy": "Canary", "steps": [{"pods": 1, "bakeTime": "15s"}]})
            }
            Rules::Immediate => json!({"strategy": "Immediate", "bakeTime": "15s"}),
            Rules::Quorum => json!({
                "strategy": "Quorum", "bakeTime": "15s", "progressDeadline": "10m",
            }),
            Rules::Absent => Value::Null,
        }
    }
}

fn sequel(next: Version) -> Sequel {
    use Sequel::{Correction, Nothing, Outage, Rollback, Rotation, RotationsWhileStuck};
    let (soon, late) = (dice::pick(&[0, 2, 6]), 120);
    let by_a_person = [
        Rollback { after: soon + 4 },
        Rollback { after: late },
        Correction { after: late },
    ];
    let others: &[Sequel] = if next.quality == "good" {
        &[
            Nothing,
            Nothing,
            Nothing,
            Rotation { after: soon },
            Rotation { after: soon },
            Outage {
                after: soon,
                seconds: dice::pick(&[35, 200]),
            },
        ]
    } else if next.needs == FIRST.needs {
        &[Nothing; 4]
    } else {
        // The new version cannot use the old settings either, so only a person can end this.
        &[RotationsWhileStuck]
    };
    dice::pick(&[&by_a_person, others].concat())
}
