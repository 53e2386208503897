//! Each case changes one thing in manifests that have no finding.

use crate::{commands::lint, manifest::files::ManifestText, testing::PLAIN};

const GOOD: &str = r#"apiVersion: v1
kind: ConfigMap
metadata: {name: site}
data: {a.conf: x}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: web}
spec:
  layers: [{name: empty, inline: {}}]
  files: [{path: a.conf, configMapKeyRef: {name: site, key: a.conf}}]
  access: {serviceAccounts: [web]}
  selector: {matchLabels: {app: web}}
  restart: {workloads: [{kind: Deployment, name: front}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: front, annotations: {quorate.io/restart-on: web}}
spec:
  template:
    metadata:
      labels: {app: web, quorate.io/inject: "true"}
      annotations:
        quorate.io/config: web
        quorate.io/volume.web: conf
    spec:
      serviceAccountName: web
      securityContext: {runAsUser: 1000}
      containers: [{name: app, volumeMounts: [{name: conf, mountPath: /conf}]}]
      volumes: [{name: conf, configMap: {name: site}}]
"#;

const VOLUME: &str = "quorate.io/volume.web: conf";
const NO_VOLUME: (&str, &str) = (VOLUME, "");
const NO_LABEL: (&str, &str) = (r#", quorate.io/inject: "true""#, "");
const OTHER_ACCOUNT: (&str, &str) = ("Name: web", "Name: other");

fn lines(changes: &[(&str, &str)], more: &str, allow_missing: bool) -> Vec<String> {
    let text = changes.iter().fold(GOOD.to_owned(), |text, (old, new)| {
        assert_eq!(text.matches(old).count(), 1, "{old}");
        text.replace(old, new)
    });
    let texts = [ManifestText {
        name: "f".into(),
        text: text + more,
    }];
    let (report, _) = lint::check_with_pods(&texts, "shop", allow_missing);
    let text = lint::text(PLAIN, &report);
    let found = text.lines().filter(|line| line.starts_with("f:"));
    found.map(str::to_owned).collect()
}

#[track_caller]
fn finds(changes: &[(&str, &str)], more: &str, expected: &[&str]) {
    let found = lines(changes, more, false);
    assert_eq!(found.len(), expected.len(), "{found:#?}");
    for (line, part) in found.iter().zip(expected) {
        assert!(line.contains(part), "{line}\nlacks {part}");
    }
}

#[test]
fn pods_that_fit_their_config_have_no_finding() {
    finds(&[], "", &[]);
    finds(
        &[("{name: front,", "{name: front, namespace: eu,")],
        "",
        &[],
    );
    let unrelated = "---\n{apiVersion: v1, kind: Pod, metadata: 1, spec: {containers: [{}]}}";
    finds(&[], unrelated, &[]);
}

#[test]
fn a_misspelt_config_is_found_from_both_sides() {
    let typo = [("config: web", "config: wbe"), NO_VOLUME];
    let selected = "selects these pods, but quorate.io/config names wbe and not web";
    let unknown = "f:24:9: warning: Deployment front: quorate.io/config names the config wbe, but the files have web";
    finds(&typo, "", &[unknown, selected]);
    let allowed = lines(&typo, "", true);
    assert!(allowed.len() == 1 && allowed[0].contains(selected));
}

#[test]
fn names_that_a_prefix_leaves_behind_are_found() {
    let renamed = [
        ("metadata: {name: web}", "metadata: {name: test-web}"),
        ("{name: front,", "{name: test-front,"),
        ("}}]\n  access", "}}]\n  #access"),
        ("  selector:", "  #selector:"),
        (
            "site}}]",
            "site}}, {name: b, secret: {secretName: web.quorate}}]",
        ),
    ];
    let expected = [
        "spec.restart.workloads[0]: the files have no Deployment front",
        "quorate.io/restart-on names the config web, but the files have test-web",
        "quorate.io/config names the config web",
        "the volume names the config web",
    ];
    let unjudged = "only spec.selector lets";
    finds(&renamed, "", &[&[unjudged], &expected[..]].concat());
    let allowed = lines(&renamed, "", true);
    assert!(allowed.len() == 1 && allowed[0].contains(unjudged));
}

#[test]
fn a_config_of_another_namespace_does_not_count() {
    let apart = [
        ("{name: front,", "{name: front, namespace: eu,"),
        (
            "metadata: {name: web}",
            "metadata: {name: web, namespace: shop}",
        ),
    ];
    let none = "none in this namespace";
    finds(&apart, "", &["no Deployment front", none, none]);
}

#[test]
fn what_admission_denies_is_a_problem() {
    let denied = "f:25:9: Deployment front: quorate.io/check-http must be an address";
    finds(&[(VOLUME, "quorate.io/check-http: x")], "", &[denied]);
    let no_volume = "f:25:9: Deployment front: quorate.io/volume.web ";
    finds(&[("web: conf", "web: cnof")], "", &[no_volume]);
    finds(&[("\"true\"", "true")], "", &["front: the label"]);
    // The installation may have a higher limit.
    let large = [(VOLUME, "quorate.io/volume-size: 1Gi")];
    finds(&large, "", &["warning: Deployment front: with the chart's"]);
}

#[test]
fn an_annotation_needs_no_label() {
    finds(&[NO_LABEL], "", &[]);
    let invalid = (VOLUME, "quorate.io/check-http: x");
    finds(&[NO_LABEL, invalid], "", &["check-http must be an address"]);
}

#[test]
fn the_account_needs_access_or_a_role() {
    let missing = "add other to its spec.access.serviceAccounts";
    finds(&[OTHER_ACCOUNT], "", &[missing]);
    finds(&[("  access:", "  #access:")], "", &["add web to"]);
    finds(&[("serviceAccountName: web", "")], "", &["add default to"]);
    let role = |resource: &str| {
        format!(
            "---\n{{apiVersion: v1, kind: Role, metadata: {{name: r}}, rules: [{{resources: [{resource}]}}]}}\n\
             ---\n{{apiVersion: v1, kind: RoleBinding, roleRef: {{kind: Role, name: r}}, subjects: [{{kind: ServiceAccount, name: other}}]}}"
        )
    };
    finds(&[OTHER_ACCOUNT], &role("secrets"), &[]);
    finds(&[OTHER_ACCOUNT], &role("endpoints"), &[missing]);
}

#[test]
fn the_selector_must_match_the_readers_and_no_others() {
    finds(
        &[("app: web,", "app: www,")],
        "",
        &["(app=web) does not match"],
    );
    let pod = |volumes: &str| {
        format!(
            "---\n{{apiVersion: v1, kind: Pod, metadata: {{name: p, labels: {{app: web}}}}, spec: {{containers: [{{}}], volumes: [{volumes}]}}}}"
        )
    };
    finds(&[], &pod(""), &["Pod p: spec.selector of web selects"]);
    finds(&[], &pod("{secret: {secretName: web.quorate}}"), &[]);
}

#[test]
fn a_replaced_volume_must_lose_no_file() {
    let other = [("configMap: {name: site}", "secret: {secretName: tls}")];
    finds(
        &other,
        "",
        &["volume of Secret shop/tls, but does not read"],
    );
    let new_key = ("{a.conf: x}", "{a.conf: x, b.conf: x}");
    finds(
        &[new_key],
        "",
        &["the volume has b.conf, which web does not"],
    );
    let items = ("site}}]", "site, items: [{key: a.conf, path: a}]}}]");
    finds(&[new_key, items], "", &[]);
}

#[test]
fn a_mode_for_the_owner_alone_needs_its_user() {
    let mode = ("{path: a.conf,", "{path: a.conf, mode: 0400,");
    finds(&[mode, NO_VOLUME], "", &["set quorate.io/user: \"1000\""]);
    finds(&[mode, (VOLUME, "quorate.io/user: \"1000\"")], "", &[]);
    finds(&[mode], "", &[]);
}

#[test]
fn a_sub_path_needs_restarts() {
    let sub_path = ("mountPath: /conf", "mountPath: /a.conf, subPath: a.conf");
    let no_restart = (
        "restart: {workloads: [{kind: Deployment, name: front}]}",
        "",
    );
    let no_restart_on = ("quorate.io/restart-on: web", "");
    finds(&[sub_path, no_restart], "", &[]);
    finds(&[sub_path, no_restart_on], "", &[]);
    finds(&[no_restart, no_restart_on], "", &[]);
    let all = [sub_path, no_restart, no_restart_on];
    finds(&all, "", &["\"/a.conf\" has a subPath"]);
}

const NO_RESTART: (&str, &str) = ("  restart:", "  #restart:");
const NO_RESTART_ON: (&str, &str) = ("quorate.io/restart-on: web", "");

#[test]
fn restarts_need_a_selector() {
    let no_selector = ("  selector:", "  #selector:");
    let unjudged = ["warning: DistributedConfig shop/web: restarted pods do not report"];
    finds(&[no_selector, NO_RESTART], "", &unjudged);
    finds(&[no_selector, NO_RESTART_ON], "", &unjudged);
    finds(&[no_selector, NO_RESTART, NO_RESTART_ON], "", &[]);
}

#[test]
fn gates_that_cannot_fail_get_a_warning() {
    let query = |matcher| {
        format!(
            "prometheus: {{url: 'http://p', max: 1, query: 'e{{pod{matcher}\"$QUORATE_PODS\"}}'}}"
        )
    };
    for (gate, expected) in [(query("=~"), &[][..]), (query("="), &["write pod=~"])] {
        let rollout =
            format!("  rollout: {{strategy: Canary, gates: [{{name: a, {gate}}}]}}\n  restart:");
        finds(&[("  restart:", &rollout)], "", expected);
    }
    let at_once = (
        "  selector:",
        "  rollout: {strategy: Immediate, bakeTime: 1m, gates: [{name: a, metrics: {}}]}\n  selector:",
    );
    finds(
        &[at_once, NO_RESTART, NO_RESTART_ON],
        "",
        &["has no baseline"],
    );
}

#[test]
fn a_checksum_is_a_case_for_protection() {
    let checksum = ("config: web", "config: web\n        checksum/config: abc");
    let twice = "f:25:9: warning: Deployment front: the annotation checksum/config replaces the pods for a change, and web restarts them again: for one rollout with the new content, annotate the workload with quorate.io/protect";
    finds(&[checksum, NO_VOLUME], "", &[twice]);
    let plain = [checksum, NO_RESTART, NO_RESTART_ON];
    finds(&plain, "", &["they may start before web has published it"]);
    for harmless in [
        NO_VOLUME,
        (
            VOLUME,
            "quorate.io/volume.web: conf\n        quorate.io/watches-files: \"true\"",
        ),
    ] {
        finds(&[&plain[..], &[harmless]].concat(), "", &[]);
    }
}

#[test]
fn variables_of_an_output_need_protection() {
    let output = (
        "  restart:",
        "  outputs: [{kind: ConfigMap, name: env, files: [{path: a.conf}]}]\n  restart:",
    );
    let all = (
        "name: app,",
        "name: app, envFrom: [{configMapRef: {name: env}}],",
    );
    let one = (
        "name: app,",
        "name: app, env: [{name: A, valueFrom: {configMapKeyRef: {name: env, key: a}}}],",
    );
    let expected =
        ["warning: Deployment front: variables come from configmap/env, an output of web"];
    finds(&[output, all], "", &expected);
    finds(&[output, one], "", &expected);
    let secret = (
        "name: app,",
        "name: app, envFrom: [{secretRef: {name: env}}],",
    );
    finds(&[output, secret], "", &[]);
    let protected = ("quorate.io/restart-on: web", "quorate.io/protect: \"true\"");
    finds(&[output, all, protected], "", &[]);
    let releases = (protected.0, "quorate.io/protect: releases");
    finds(&[output, all, releases], "", &[]);
    let exempt = (protected.0, "quorate.io/protect: \"false\"");
    finds(&[output, all, exempt], "", &expected);
}

#[test]
fn a_wrong_setting_of_protection_gets_a_warning_at_its_line() {
    let own = |annotation| ("quorate.io/restart-on: web", annotation);
    let of_pods = |annotation| ("config: web", annotation);
    let good = [
        own("quorate.io/bake-time: 2m"),
        of_pods("config: web\n        quorate.io/live: secret/tls"),
    ];
    finds(&good, "", &[]);
    let wrong = [
        own("quorate.io/bake-time: soon"),
        of_pods("config: web\n        quorate.io/live: tls"),
    ];
    let expected = [
        "f:18:39: warning: Deployment front: quorate.io/bake-time has no effect",
        "f:25:9: warning: Deployment front: quorate.io/live has no effect",
    ];
    finds(&wrong, "", &expected);
}

#[test]
fn a_config_may_name_a_workload_of_the_files() {
    let config = |name: &str| {
        format!(
            "---\n{{apiVersion: quorate.io/v1alpha1, kind: DistributedConfig, metadata: {{name: own}}, spec: {{
              workload: {{kind: Deployment, name: {name}}}, restart: {{settleTime: 1s}},
              validation: {{files: [{{path: configmap/site/a.json, schema: {{type: object}}}}]}}}}}}"
        )
    };
    finds(&[], &config("front"), &[]);
    finds(
        &[],
        &config("back"),
        &["spec.workload: the files have no Deployment back"],
    );
}
