//! Releases that are aborted after their content was published.

use super::*;

/// The only pod of the release is gone, and `a1` and `a2` are held on the content `old`.
fn aborted(rollout: &Value) -> (Web, String) {
    let mut web = Web::new(rollout);
    web.write("new").create("b1").start("b1", 2).serve("b1");
    assert_eq!(web.after(1).after(21).published(), "new");
    web.after(700).delete("b1").after(1).after(1);
    let [probe] = web.probes()[..] else {
        panic!("one pod must try the published files");
    };
    let probe = probe.to_owned();
    assert_eq!(
        web.release().current.hold.map(|hold| hold.revision),
        Some(1)
    );
    web.apply(&probe, 2).after(1);
    (web, probe)
}

#[test]
fn all_older_pods_get_the_files_after_one_has_worked_with_them() {
    let (mut web, _) = aborted(&one_step());
    assert!(web.after(5).release().current.hold.is_some());
    assert!(web.after(10).release().current.hold.is_none());
    assert_eq!(web.published(), "new");
}

#[test]
fn the_files_are_rolled_back_if_that_pod_fails() {
    let (mut web, probe) = aborted(&one_step());
    assert!(web.crash(&probe).is_rolled_back());
    assert_eq!(web.published(), "old");
    assert!(web.release().current.hold.is_none() && web.release().content.is_none());
}

#[test]
fn if_all_pods_may_fail_the_older_pods_keep_their_files_until_a_change_passes() {
    let tolerant = json!({"maxRejected": "100%", "steps": [{"pods": 1, "bakeTime": "20s"}]});
    let (mut web, probe) = aborted(&tolerant);
    assert!(web.crash(&probe).release().fails_after_abort(2));
    assert!(web.probes().is_empty() && web.release().current.hold.is_some());

    web.apply(&probe, 1).serve(&probe).after(200);
    web.desired.secrets = Some("second".into());
    let canary = web.write("with a new password").after(3).canaries()[0].to_owned();
    web.apply(&canary, 3).after(1).after(21);
    assert_eq!(web.published(), "with a new password");
    assert!(web.release().current.hold.is_none());
}

#[test]
fn a_third_version_that_comes_with_the_revert_starts_on_it() {
    let mut web = Web::in_release();
    assert_eq!(web.after(1).after(21).published(), "new");
    web.write("old").create("c1");
    assert!(web.starts_on("old"));
    assert_eq!(web.release().current.digest, web.template("c1").spec);
}
