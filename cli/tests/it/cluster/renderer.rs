//! A revision that another version of the operator has rendered in another form.

use super::*;

#[tokio::test]
async fn values_in_another_form_are_the_same_values() {
    let env = TestEnv::start("renderer").await;
    let mut bundle = env.resolve_bundle(8443, "hunter2");
    let file = bundle.files.get_mut("app.yaml").unwrap();
    file.bytes = b"{host: 0.0.0.0, port: 8443}".to_vec();
    let head = Head::next(None, 5, bundle, jiff::Timestamp::UNIX_EPOCH);
    env.kubectl("delete secret web.quorate");
    env.create(head.to_head_secret(&env.config)).await;
    let (maps, secrets) = (
        Api::<ConfigMap>::default_namespaced(env.client.clone()),
        Api::<Secret>::default_namespaced(env.client.clone()),
    );
    let observed = json!({
        "ConfigMap renderer/web-eu": maps.get("web-eu").await.unwrap().resource_version(),
        "Secret renderer/web-db": secrets.get("web-db").await.unwrap().resource_version(),
    });
    env.patch_status(json!({"revision": 5, "hash": head.hash, "observedSources": observed}))
        .await;
    let manifest = env.kubeconfig.with_file_name("renderer.yaml");
    let preview = async |port: u16| {
        let data = json!({"values.yaml": format!("server: {{port: {port}}}")});
        let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "web-eu"}, "data": data});
        fs::write(&manifest, map.to_string()).unwrap();
        let line = format!("diff web --exit-code -f {}", manifest.display());
        env.run(&line).await.code
    };

    let shown = env.run("explain web").await;
    assert_contains(&shown.out, &["8443", "«redacted»"]);
    assert_contains(&shown.err, &["another version of Quorate rendered"]);
    assert_eq!([preview(8443).await, preview(1).await], [0, 5]);

    // The controls: the operator holds the layers back, or has not seen them.
    let assert_from_files = async |row: &str| {
        let shown = env.run("explain web").await;
        assert_contains(&shown.out, &[row]);
        assert_contains(&shown.err, &["the current layers differ"]);
    };
    env.set_phase("Suspended", true).await;
    assert_from_files("8443         region   base").await;
    env.set_phase("Published", true).await;
    env.kubectl(
        r#"patch configmap web-eu -p {"data":{"values.yaml":"{\"server\":{\"port\":9999}}"}}"#,
    );
    assert_from_files("8443         region (changed since)").await;
}
