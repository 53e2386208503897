//! What people and applications do. Each scenario has faults for a while, and then expects that
//! everything settles.

mod absences;
mod agreement;
mod applications;
mod calm;
mod config;
mod counters;
mod deploys;
mod locks;
mod nodes;
mod outages;
pub mod protection;
mod queues;
mod readers;
mod registers;
mod rollouts;
mod sharing;
mod stamps;
mod starts;
mod workloads;

use crate::world::World;

type Scenario = (&'static str, fn(&mut World));

pub const ALL: [Scenario; 17] = [
    ("rollouts", rollouts::run),
    ("workloads", workloads::run),
    ("locks", locks::run),
    ("counters", counters::run),
    ("queues", queues::run),
    ("registers", registers::run),
    ("agreement", agreement::run),
    ("outages", outages::run),
    ("applications", applications::run),
    ("protection", protection::run),
    ("verdicts", applications::verdicts::run),
    ("sharing", sharing::run),
    ("deploys", deploys::run),
    ("starts", starts::run),
    ("nodes", nodes::run),
    ("absences", absences::run),
    ("readers", readers::run),
];

/// Returns the scenario of a seed. Rollouts have the most states, and so get the most seeds. The
/// last 100 of each thousand are for verdicts and protected workloads, whose histories are long.
/// Shared configs have the 50 before the middle, and deploys have the 100 from 800 on. Starts have
/// the 50 from 750 on, and lost nodes those from 650 on. Absences have the 80 before those, and the
/// readers of one ConfigMap the 50 from 500 on.
pub fn of(seed: u64) -> Scenario {
    const TURNS: [usize; 20] = [0, 1, 2, 0, 3, 0, 4, 5, 8, 6, 7, 1, 2, 0, 3, 0, 1, 5, 0, 2];
    match seed % 1000 {
        950.. => ALL[9],
        900.. => ALL[10],
        800.. => ALL[12],
        750..800 => ALL[13],
        650..700 => ALL[14],
        570..650 => ALL[15],
        500..550 => ALL[16],
        450..500 => ALL[11],
        _ => ALL[TURNS[(seed % 20) as usize]],
    }
}
