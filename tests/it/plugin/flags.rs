//! The options that the plugin shares with kubectl, which is the judge.

use std::fs;

use serde_json::json;

use super::{
    Ran, Running, command, grant, kubectl, namespace, plugin, plugin_command, publish, shared,
    write,
};

#[tokio::test(flavor = "multi_thread")]
async fn options_select_what_they_select_in_kubectl() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    for name in ["db", "web"] {
        publish(&env, name, 1, "").await;
    }
    kubectl(&env, "label dcfg web judged=yes").ok();
    grant(&env, "group=readers", "get").await;
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let silent = format!(
        "clusters: [{{name: silent, cluster: {{server: 'https://{}'}}}}, ",
        silent.local_addr().unwrap()
    );
    let good = fs::read_to_string(env.cluster.kubeconfig(0)).unwrap();
    let good = good
        .replace("clusters: [", &silent)
        .replace("users: [", "users: [{name: guest, user: {token: x}}, ");
    write(
        &env,
        "wrong",
        &good.replace("{cluster: c, user: u", "{cluster: silent, user: guest"),
    );
    write(&env, "bare", &good.replace("current-context: c\n", ""));

    for (options, listed) in [
        ("", Some(2)),
        ("-l judged", Some(1)),
        ("--selector=judged!=yes", Some(1)),
        ("-n default -A -ljudged=yes", Some(1)),
        ("-l judged=(", None),
        ("--as bob", None),
        (
            "--as bob --as-uid 7 --as-group readers --as-group others",
            Some(2),
        ),
        ("--as-group readers", None),
        ("--kubeconfig wrong --cluster c --user u", Some(2)),
        ("--kubeconfig wrong --cluster c", None),
        ("--kubeconfig bare --cluster c --user u", Some(2)),
        ("--user nobody", None),
        ("--cluster nowhere", None),
        ("--request-timeout 0", Some(2)),
        ("--request-timeout=70 --request-timeout 1m30.5s", Some(2)),
        ("--request-timeout soon", None),
    ] {
        let ours = plugin(&env, &format!("status -o name {options}"));
        let judge = kubectl(&env, &format!("get dcfg -o name {options}"));
        assert_eq!(
            (ours.code, &ours.out),
            (judge.code, &judge.out),
            "{options}: {ours:?} {judge:?}"
        );
        assert_eq!(
            (ours.code == 0).then(|| ours.out.lines().count()),
            listed,
            "{options}: {ours:?}"
        );
    }
    plugin(&env, "status --kubeconfig wrong --request-timeout 100ms").says(1, "within 100");
    plugin(&env, "history distributedconfig.quorate.io/web -o wide").says(0, "sha256:");
    plugin(&env, "status -o wide").says(0, "sha256:");
    assert!(!plugin(&env, "status").ok().contains("sha256:"));
    plugin(&env, "check -o name").says(1, "does not support -o name");
}

#[tokio::test(flavor = "multi_thread")]
async fn jsonpath_prints_what_kubectl_prints() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    for x in 1..=3 {
        publish(&env, "web", x, "").await;
    }
    // kubectl gets the plugin's document as a local object.
    let mut document = plugin(&env, "history web -o json").json();
    (document["apiVersion"], document["kind"]) = (json!("x/v1"), json!("X"));
    document["metadata"] = json!({"name": "x"});
    write(&env, "document.json", &document.to_string());
    let valid = [
        "a {.name} b{.nope}{.nope.x[3]}{$.name}{@.name}{ ['name'] }{.na\\me}",
        "{.revisions[0]}|{.revisions[0].marks}|{.revisions[0].marks.*}|{.revisions[*].revision}",
        "{.revisions[-1].revision}|{.revisions[-2:].revision}|{.revisions[:2].revision}|{.revisions[::2].revision}",
        "{.revisions[2,0].revision}|{.revisions[*]['revision', 'hash']}|{..changedBy}|{.revisions[1:1]}",
        r#"{range .revisions[*]}{.revision}{"\t"}{range .marks[*]}[{@}]{end}{'\n'}{end}{"}\""}"#,
        "{.revisions[?(@.revision>1)].revision}|{.revisions[?(@.revision <= 2)].revision}|{.revisions[?(@.revision!=2)].revision}",
        r#"{.revisions[0].marks[?(@=="current")]}|{.revisions[?(@.hash=='a)b')]}|{.revisions[?(@.nope)]}|{.revisions[?(@.hash)].revision}"#,
        "{.revisions[0]}",
        ".name",
    ];
    let invalid = [
        "",
        "{.name",
        "{name}",
        "{end}",
        "{.revisions[3]}",
        "{.revisions[::0]}",
        "{.name[0]}",
        "{.revisions[?(@.revision=='1')]}",
    ];
    for template in valid.into_iter().chain(invalid) {
        let output = format!("-o=jsonpath={template}");
        let ours = Ran::of(plugin_command(&env, "history web").arg(&output));
        let judge = Ran::of(
            command(
                &env,
                &env.cluster.kubectl_path(),
                "label --local -f document.json a=b",
            )
            .arg(&output),
        );
        assert_eq!(
            (ours.code, &ours.out),
            (judge.code, &judge.out),
            "{template}: {ours:?} {judge:?}"
        );
        assert_eq!(
            ours.code == 0,
            valid.contains(&template),
            "{template}: {ours:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watched_list_prints_each_selected_change() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    publish(&env, "web", 1, "").await;
    kubectl(&env, "label dcfg web a=b").ok();
    let mut watch = Running::start(&env, "status -w -l a=b");
    assert!(watch.line().await.starts_with("NAME"));
    publish(&env, "other", 1, "").await;
    publish(&env, "web", 2, "").await;
    loop {
        let line = watch.line().await;
        assert!(line.starts_with("web "), "{line}");
        if line.split_whitespace().nth(2) == Some("2") {
            break;
        }
    }
    let mut locks = Running::start(&env, "lock list -w -o name");
    plugin(&env, "lock run job -- true").ok();
    assert_eq!(locks.line().await, "lease.coordination.k8s.io/job");
    plugin(&env, "status -w -l a=(").says(1, "watch DistributedConfigs");
}
