//! The deprecated flags.

use quorate_operator::{compat, options::Options};

#[test]
fn deprecated_flags_set_their_successors() {
    let read = |flags: &str| {
        let line = format!("quorate-operator {flags}");
        let words = line.split_whitespace().map(Into::into).collect();
        let options: Options = compat::parse(words).unwrap();
        let lease = options.leader_elect_lease_duration;
        (options.refresh_volumes, lease.seconds())
    };
    assert_eq!(read(""), (false, 15));
    assert_eq!(read("--nudge-pods --leader-elect-seconds=40"), (true, 40));
    let current = "--refresh-volumes --leader-elect-lease-duration=1m";
    assert_eq!(read(current), (true, 60));
}
