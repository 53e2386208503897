use quorate_logs::{Container, Finding, Gap, Harm, Judged, Outcome, Quotes, Sign};

fn harm(sign: Sign) -> Finding {
    let harm = Harm {
        sign,
        usual_failures: 0,
    };
    Finding::Harm(harm, Quotes::default())
}

fn flood() -> Finding {
    harm(Sign::Flood {
        count: 50,
        seconds: 20,
    })
}

fn outcome(findings: &[Finding], lacks_past: bool) -> Outcome {
    let judged = |(number, finding): (usize, &Finding)| Judged {
        container: Container {
            pod: format!("web-{number}"),
            name: "app".into(),
        },
        workload: "web".into(),
        lacks_past,
        finding: finding.clone(),
    };
    let all: Vec<_> = findings.iter().enumerate().map(judged).collect();
    Outcome::of(&all).0
}

fn stops(findings: &[Finding], lacks_past: bool) -> bool {
    matches!(outcome(findings, lacks_past), Outcome::Stopped(..))
}

#[test]
fn one_flood_among_many_pods_is_only_told() {
    let young = Finding::Unjudged(Gap::TooEarly);
    assert!(stops(&[flood(), young.clone(), young], false));
    assert!(stops(&[Finding::Sound, flood()], false));
    let among_three = outcome(&[Finding::Sound, flood(), Finding::Sound], false);
    assert!(matches!(among_three, Outcome::Noisy(of) if of.pod == "web-1"));
    let refusal = harm(Sign::Refusal {
        file: "/a".into(),
        lines: ["0a1b".into()].into(),
    });
    assert!(stops(&[Finding::Sound, refusal, Finding::Sound], true));
}

#[test]
fn a_member_without_a_past_needs_a_second_one() {
    assert!(!stops(&[flood()], true));
    assert!(stops(&[flood(), flood()], true));
}

#[test]
fn a_quiet_container_hides_no_outage() {
    let [silent, failing] = [Gap::Silent, Gap::OldPodsFail].map(Finding::Unjudged);
    assert_eq!(outcome(&[silent, Finding::Sound], false), Outcome::Sound);
    let expected = Outcome::Inconclusive(Gap::OldPodsFail);
    assert_eq!(outcome(&[failing, Finding::Sound], false), expected);
}
