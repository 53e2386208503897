//! `diff -f` with the rights of a team.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_preview_names_what_it_could_not_check() {
    let fixture = shared().await;
    let chain = Chain::start(&fixture).await;
    let Chain {
        platform,
        staging,
        production,
    } = &chain;
    let preview = |env: &TestEnv<'_>, values: &str, user: &str| {
        write(env, "next.yaml", &map(env, "web", values));
        let ran = plugin(env, &format!("diff -f next.yaml --exit-code {user}"));
        let is_incomplete = ran.out.contains("not checked");
        assert!(!is_incomplete || !ran.out.contains("unchanged"), "{ran:?}");
        assert!(!format!("{ran:?}").contains(&format!("hunter-{}", env.namespace)));
        ran
    };
    for user in [EDITOR, ADMINISTRATOR] {
        preview(production, "app: {pool: 20}", user).says(0, "revision 1 stays");
    }
    let unknown = format!(
        "not checked: you may not read Secret {}/db",
        production.namespace
    );
    without_secrets(preview(production, "app: {pool: 20}", VIEWER)).says(4, &unknown);
    preview(production, "app: {pool: 21}", VIEWER).says(5, "-  pool: 20\n+  pool: 21");
    // The platform's config has no Secret, so a viewer's preview of it is exact.
    preview(platform, "timeout: 5", VIEWER).says(0, "revision 1 stays");
    preview(platform, "timeout: 99", VIEWER).says(3, "self.app.timeout < 60");
    preview(platform, "timeout: 6", VIEWER).says(5, "3 configs are affected");

    let defaults = format!(
        "you may not read DistributedConfig {}/web",
        platform.namespace
    );
    preview(staging, "app: {pool: 2}", EDITOR).says(4, &defaults);
    preview(staging, "app: {pool: 2, timeout: 99}", EDITOR).says(3, "self.app.timeout < 60");
    let inherited = preview(staging, "app: {pool: 2, idle: 1}", EDITOR);
    inherited.says(5, "2 configs are affected");
    assert!(!inherited.out.contains("-  timeout"), "{inherited:?}");
    bind(platform, "editor", "view").await;
    preview(staging, "app: {pool: 2}", EDITOR).says(0, "revision 1 stays");

    bind(platform, "owner", "edit").await;
    let unlisted = preview(platform, "timeout: 6", "--as owner");
    unlisted.says(5, "not checked: you may not list the configs of");
    unlisted.says(5, &staging.namespace);
    preview(platform, "timeout: 5", "--as owner").says(0, "revision 1 stays");

    // The sources of a pinned config do not tell what its readers get.
    plugin(platform, "rollback web --to 1").ok();
    platform.apply(&map(platform, "web", "timeout: 7"));
    preview(staging, "app: {pool: 2}", EDITOR).says(4, "is pinned to revision 1");
}

#[tokio::test(flavor = "multi_thread")]
async fn equal_differences_are_printed_once() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    let base =
        "{layers: [{name: a, configMapRef: {name: base, key: v.yaml}}], files: [{path: f.yaml}]}";
    env.apply(&format!(
        "{}\n---\n{}",
        map(&env, "base", "timeout: 5"),
        env.config("base", base)
    ));
    revision(&env, "base", 1).await;
    for n in 0..4 {
        let layers = format!(
            "{{name: a, configRef: {{name: base, file: f.yaml}}}}, {{name: b, inline: {{own: {n}}}}}"
        );
        env.apply(&env.config(
            &format!("c{n}"),
            &format!("{{layers: [{layers}], files: [{{path: f.yaml}}]}}"),
        ));
        revision(&env, &format!("c{n}"), 1).await;
    }
    fs::create_dir_all(env.path("repository/base")).unwrap();
    write(
        &env,
        "repository/base/map.json",
        &map(&env, "base", "timeout: 6"),
    );
    let text = plugin(&env, "diff -R -f repository").ok();
    assert!(
        text.starts_with("5 configs are affected: 5 would change\n"),
        "{text}"
    );
    assert!(text.contains("/c3") && text.lines().count() < 10, "{text}");
    assert_eq!(text.matches("+timeout: 6").count(), 1, "{text}");
    let wide = plugin(&env, "diff -R -f repository -o wide").ok();
    assert_eq!(wide.matches("+timeout: 6").count(), 5, "{wide}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_preview_treats_keys_as_kubectl_apply_does() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    for (name, first, apply) in [
        ("client", "apply", "apply"),
        ("created", "create", "apply"),
        ("server", "apply --server-side", "apply --server-side"),
        (
            "pipeline",
            "apply --server-side --field-manager=ci",
            "apply --server-side --field-manager=ci",
        ),
    ] {
        let manifests = |data: &str| {
            let object = |kind: &str, field: &str| {
                format!(
                    "{{apiVersion: v1, kind: {kind}, metadata: {{name: {name}}}, {field}: {data}}}\n---\n"
                )
            };
            let layers = format!(
                "{{name: a, configMapRef: {{name: {name}}}}}, {{name: b, at: /s, secretRef: {{name: {name}}}}}"
            );
            let spec = format!("{{layers: [{layers}], files: [{{path: f.yaml}}]}}");
            let text = format!(
                "---\n{}{}{}",
                object("ConfigMap", "data").replace("new: d", "new: d, unset: null"),
                object("Secret", "stringData"),
                env.config(name, &spec)
            );
            write(&env, "next.yaml", &text);
        };
        manifests("{kept: a, dropped: b}");
        kubectl(&env, &format!("{first} -f next.yaml")).ok();
        revision(&env, name, 1).await;
        kubectl(
            &env,
            &format!(r#"patch configmap {name} -p {{"data":{{"hotfix":"c"}}}}"#),
        )
        .ok();
        revision(&env, name, 2).await;
        plugin(&env, "diff -f next.yaml --exit-code").says(0, "revision 2 stays");

        manifests("{kept: a, new: d}");
        let predicted = plugin(&env, "diff -f next.yaml -o json").json();
        kubectl(&env, &format!("{apply} -f next.yaml")).ok();
        plugin(&env, &format!("watch {name}")).ok();
        let happened = plugin(&env, &format!("diff {name} --from 2 -o json")).json();
        assert_eq!(
            predicted["configs"][0]["files"], happened["files"],
            "{name}"
        );
    }
}
