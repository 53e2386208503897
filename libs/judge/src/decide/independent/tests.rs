//! What a change of values means to the other rules.

use quorate_crds::{Release, ReleaseContent, head::Bundle};

use super::*;

/// The parts of an edit, a password, an independent certificate and an independent list.
fn parts([edit, password, certificate, list]: [u8; 4]) -> Parts {
    let value = |name: &str, version| (name.to_owned(), Some(format!("{name} {version}")));
    Parts {
        edit: format!("edit {edit}"),
        values: [
            value("secret/db", password),
            value("secret/tls", certificate),
            value("configmap/list", list),
        ]
        .into(),
        independent: ["secret/tls".to_owned(), "configmap/list".to_owned()].into(),
        dependent: format!("edit {edit}, password {password}"),
        ..Parts::default()
    }
}

/// Whether the content changes only Secrets, and whether it is a rotation.
fn describe(head: &Head, written: [u8; 4], content: [u8; 4]) -> (bool, bool) {
    let comparison = Comparison {
        head,
        published: &parts([1; 4]),
        written: &parts(written),
        writes: &Writes::default(),
        binds_secrets: false,
        is_pinned: false,
        retry: None,
        split: Arc::default(),
        times: Times::default(),
        now: Timestamp::UNIX_EPOCH,
    };
    let desired = comparison.describe(&parts(content), Desired::new(Bundle::default(), None));
    (desired.changes_only_secrets, desired.is_rotation)
}

#[test]
fn a_change_of_secrets_alone_is_known_with_or_without_independent() {
    let head = Head::next(None, 1, Bundle::default(), Timestamp::UNIX_EPOCH);
    for (content, expected) in [
        ([1, 2, 1, 1], (true, false)),
        ([1, 1, 2, 1], (true, true)),
        ([1, 2, 2, 1], (true, false)),
        ([1, 1, 1, 2], (false, true)),
        ([2, 2, 1, 1], (false, false)),
    ] {
        assert_eq!(describe(&head, content, content), expected, "{content:?}");
    }
}

#[test]
fn a_password_that_passes_the_edit_of_a_release_is_for_the_old_pods_too() {
    let mut head = Head::next(None, 1, Bundle::default(), Timestamp::UNIX_EPOCH);
    let (written, content) = ([2, 2, 1, 1], [1, 2, 1, 1]);
    assert_eq!(describe(&head, written, content), (true, false));
    let release = Release {
        content: Some(ReleaseContent {
            hash: "the edit".into(),
            stage: ReleaseStage::Stranded,
            after: 1,
            harms_predecessors: false,
            is_retried: false,
            follows_abort: false,
            probes: BTreeSet::new(),
        }),
        ..Release::default()
    };
    (head.rollout_state.health.releases).insert("web".into(), release);
    assert_eq!(describe(&head, written, content), (true, true));
}
