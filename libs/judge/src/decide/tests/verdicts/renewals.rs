//! A Secret that changes as fast as the bake time.

use super::*;
use crate::decide::delivery::{halt, renewals};

fn at_rest() -> Shop {
    Shop::new(Surge, 3).by_a_tool().at_first().with(&[OLD])
}

/// Publishes a change of this source, and lets its canary do this for a minute.
fn changed(mut shop: Shop, (source, content): (&str, &'static str), canary: Doing) -> Shop {
    let source = quorate_resolve::workload::origin(source).unwrap().0;
    let (rollout, hash) = (rollout_of(&shop.spec), bundle(content).hash());
    let noted = renewals::note((&rollout, &shop.head), &shop.inputs(), &[&source], &hash);
    if let Some(state) = noted {
        shop.head.rollout_state = state;
    }
    shop.sources = content;
    let shop = shop.step();
    assert_eq!(shop.head.hash, hash);
    shop.with(&[OLD, (content, canary)]).after(60)
}

fn waits(shop: &Shop) -> bool {
    halt::is_trial(
        &shop.head,
        (&shop.head.hash, &shop.workload.template.code),
        false,
    )
}

#[test]
fn the_third_renewal_of_a_secret_does_not_wait() {
    let (login, other, map) = ("secret/db", "secret/key", "configmap/web");
    let healthy = Serving(50);
    #[rustfmt::skip]
    let cases = [
        ("three renewals", [login, login, login], healthy, 0, false),
        ("far apart", [login, login, login], healthy, 600, true),
        ("with hardly a canary", [login, login, login], Serving(5), 0, true),
        ("with one that crashes", [login, login, login], FailedStarts(2), 0, true),
        ("another Secret", [login, login, other], healthy, 0, true),
        ("an edit", [login, login, map], healthy, 0, true),
        ("three edits", [map, map, map], healthy, 0, true),
    ];
    for (case, [first, second, third], canary, pause, expected) in cases {
        let shop = changed(at_rest(), (first, "one"), healthy);
        assert!(waits(&shop), "{case}");
        let shop = changed(shop, (second, "two"), canary);
        assert!(waits(&shop), "{case}");
        let shop = changed(shop.after(pause), (third, "three"), healthy);
        assert_eq!(waits(&shop), expected, "{case}");
    }
}

#[test]
fn a_routine_renewal_is_judged_and_takes_no_edit_along() {
    let routine = |canary| {
        let renew = |shop, content| changed(shop, ("secret/db", content), Serving(50));
        changed(
            renew(renew(at_rest(), "one"), "two"),
            ("secret/db", "three"),
            canary,
        )
    };
    let action = routine(FailedStarts(2)).action();
    assert!(
        matches!(action, Action::Restore { revision: 3, .. }),
        "{action:?}"
    );

    let edited = changed(routine(Serving(50)), ("configmap/web", "four"), Serving(50));
    assert!(waits(&changed(edited, ("secret/db", "five"), Serving(50))));
}
