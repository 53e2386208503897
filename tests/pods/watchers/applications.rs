//! Applications as they are get their files, variables and reloads by annotations alone. The pods
//! of `docs/examples` run with the images that the node has.

use std::fs;

use quorate_harness::{
    certificates::Authority, cluster::root, installation::pod, node::BUSYBOX, wait::wait_for,
};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{TestApp, cluster, image_of, serves};

impl TestApp<'_> {
    /// Applies an example, except for its last object, which it returns.
    fn example(&self, name: &str) -> Value {
        let text = fs::read_to_string(root().join("docs/examples").join(name)).unwrap();
        let mut objects: Vec<Value> = serde_yaml::Deserializer::from_str(&text)
            .map(|document| Value::deserialize(document).unwrap())
            .collect();
        let last = objects.pop().unwrap();
        for object in &objects {
            self.apply(object);
        }
        last
    }

    fn exec(&self, pod: &str, container: &str, command: &[&str]) -> String {
        self.kubectl(&[&["exec", pod, "-c", container, "--"], command].concat())
            .unwrap()
    }
}

fn push(list: &mut Value, item: Value) {
    match list.as_array_mut() {
        Some(items) => items.push(item),
        None => *list = vec![item].into(),
    }
}

/// Makes the first container Debian's nginx, with the folders writable that it needs.
fn run_nginx(pod: &mut Value, config: &str) {
    let spec = &mut pod["spec"];
    spec["terminationGracePeriodSeconds"] = json!(1);
    for path in ["/run", "/var/log/nginx", "/var/lib/nginx"] {
        let name = path.replace('/', "");
        push(&mut spec["volumes"], json!({"name": name, "emptyDir": {}}));
        let mount = json!({"name": name, "mountPath": path});
        push(&mut spec["containers"][0]["volumeMounts"], mount);
    }
    let nginx = &mut spec["containers"][0];
    nginx["image"] = json!(image_of("nginx"));
    nginx["command"] = json!(["/usr/sbin/nginx"]);
    nginx["args"] = json!(["-g", "daemon off;", "-c", config]);
    nginx["securityContext"] = json!({"runAsUser": 101});
}

/// Prints the ways on which a container gets at the password.
const SEARCH: &str = "
grep -qs made-up /etc/quorate/site/password && echo path
grep -qs made-up /etc/nginx/conf.d/password && echo mount
grep -s made-up /proc/*/root/etc/quorate/site/password | grep -q . && echo proc
cat /proc/*/root/var/run/secrets/kubernetes.io/serviceaccount/token 2>/dev/null | grep -q . && echo token
true";

/// Prints a file that it gets from the local API.
const BY_SOCKET: &str = "
import socket
api = socket.socket(socket.AF_UNIX)
api.connect('/etc/quorate/.api.sock')
api.sendall(b'GET /v1/configs/site/files/password HTTP/1.0\\r\\nHost: localhost\\r\\n\\r\\n')
print(api.makefile().read())";

#[tokio::test(flavor = "multi_thread")]
async fn files_go_where_and_to_whom_the_pod_says() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let test_app = TestApp::new(&cluster, "placement");
    let mut nginx = test_app.example("nginx.yaml");
    run_nginx(&mut nginx, "/etc/nginx/nginx.conf");
    nginx["spec"]["containers"][1]["image"] = json!(BUSYBOX);
    nginx["spec"]["containers"][1]["command"] = json!(["sleep", "86400"]);
    test_app.apply(&nginx);

    // Negative control: the same exporter, in a pod that hides nothing.
    let mut open = nginx;
    open["metadata"]["name"] = json!("open");
    open["metadata"]["annotations"]["quorate.io/containers"] = json!("python,exporter");
    open["metadata"]["annotations"]["quorate.io/api"] = json!("unix");
    open["spec"]["automountServiceAccountToken"] = json!(true);
    open["spec"]["containers"][1]["securityContext"]["runAsUser"] = json!(101);
    open["spec"]["containers"][0] = json!({
        "name": "python", "image": image_of("watchdog"), "securityContext": {"runAsUser": 1000},
        "command": ["/usr/bin/python3", "-c", "import signal; signal.pause()"],
    });
    test_app.apply(&open);

    let nginx = test_app.ready("nginx").await;
    serves(&nginx, 1).await;
    // The example's Canary would take two minutes, and might choose the pod without nginx.
    let patch = r#"[{"op": "add", "path": "/spec/rollout", "value": {"strategy": "Immediate"}},
        {"op": "replace", "path": "/spec/layers/0/inline/value", "value": 2}]"#;
    test_app
        .kubectl(&["patch", "dcfg", "site", "--type=json", "-p", patch])
        .unwrap();
    serves(&nginx, 2).await;
    test_app.exec("nginx", "nginx", &["/usr/sbin/nginx", "-t"]);

    test_app.ready("open").await;
    let search = |pod| test_app.exec(pod, "exporter", &["sh", "-c", SEARCH]);
    assert_eq!(search("nginx"), "");
    assert_eq!(search("open"), "path\nmount\nproc\ntoken\n");

    // The socket works through a read-only mount, for another user than the sidecar's.
    let answer = test_app.exec("open", "python", &["/usr/bin/python3", "-c", BY_SOCKET]);
    assert!(answer.ends_with("\n\nmade-up\n"), "{answer}");
    test_app.close();
}

#[tokio::test(flavor = "multi_thread")]
async fn secret_files_are_readable_by_each_kind_of_group() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let test_app = TestApp::new(&cluster, "groups");
    test_app.example("nginx.yaml");
    let spec = json!({"filesFrom": [{"secretRef": {"name": "site"}, "mode": 0o440}],
        "access": {"serviceAccounts": ["web"]}});
    test_app.apply(
        &json!({"apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig",
        "metadata": {"name": "private"}, "spec": spec}),
    );
    let with = |name: &str, mut annotations: Value| {
        annotations["quorate.io/config"] = json!("private");
        let labels = json!({"quorate.io/inject": "true"});
        let mut pod = pod(&json!({"name": name, "labels": labels, "annotations": annotations}));
        pod["spec"]["serviceAccountName"] = json!("web");
        pod["spec"]["volumes"] = json!([{"name": "data", "emptyDir": {}}]);
        pod["spec"]["containers"][0]["volumeMounts"] =
            json!([{"name": "data", "mountPath": "/data"}]);
        pod
    };
    test_app.apply(&with("supplemental", json!({})));

    // The test is the platform, which assigns user and group after the injection.
    let file = cluster.folder().join("assigned").display().to_string();
    let left_out = json!({"quorate.io/user": "", "quorate.io/group": ""});
    fs::write(&file, with("assigned", left_out).to_string()).unwrap();
    let injected = test_app.kubectl(&["create", "--dry-run=server", "-o", "json", "-f", &file]);
    let mut assigned: Value = serde_json::from_str(&injected.unwrap()).unwrap();
    assigned["metadata"]["uid"] = Value::Null;
    assigned["spec"]["securityContext"] =
        json!({"runAsUser": 1_000_680_000, "fsGroup": 1_000_680_001});
    test_app.apply(&assigned);

    // Only an fsGroup changes the other volume.
    let script = "cd /etc/quorate/private; stat -Lc '%u:%g %a' password /data; cat password";
    for (name, expected) in [
        ("supplemental", "65532:65532 440\n0:0 777\nmade-up"),
        (
            "assigned",
            "1000680000:1000680001 440\n0:1000680001 2777\nmade-up",
        ),
    ] {
        test_app.ready(name).await;
        assert_eq!(test_app.exec(name, "app", &["sh", "-c", script]), expected);
    }
    test_app.close();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deployment_gets_variables_from_a_config() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let test_app = TestApp::new(&cluster, "variables");
    let mut deployment = test_app.example("env-file.yaml");
    deployment["spec"]["template"]["spec"]["containers"][0]["image"] = json!(BUSYBOX);
    test_app.apply(&deployment);
    let pod = wait_for("its pod", || async {
        let pods = cluster.list("pod", test_app.namespace);
        let first = pods.map_err(|error| error.to_string())?.pop();
        first.ok_or_else(|| "there is none".to_owned())
    });
    let pod = pod.await.unwrap();
    let name = pod["metadata"]["name"].as_str().unwrap();
    test_app.until_logged(name, "app", "db.shop").await;

    // The placeholder is necessary.
    let patch = r#"[{"op": "remove", "path": "/spec/template/spec/volumes"}]"#;
    let patched = test_app.kubectl(&["patch", "deployment", "shop", "--type=json", "-p", patch]);
    assert!(patched.unwrap_err().to_string().contains("volumeName"));
    test_app.close();
}

/// Requires TLS and a password, as a Prometheus with a web.yml does, and logs each request.
const SERVER: &str = "
events {}
http {
  log_format short '$request_method $request_uri $remote_user $status';
  access_log /dev/stdout short;
  server {
    listen 9090 ssl;
    ssl_certificate /etc/server/tls.crt;
    ssl_certificate_key /etc/server/tls.key;
    auth_basic reload;
    auth_basic_user_file /etc/server/users;
    try_files /nothing =204;
  }
}";

#[tokio::test(flavor = "multi_thread")]
async fn a_reload_hook_passes_tls_and_a_password() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let test_app = TestApp::new(&cluster, "https");
    let folder = tempfile::tempdir().unwrap();
    let authority = Authority::new(folder.path(), &[]).unwrap();
    authority.issue("tls", "prometheus", None).unwrap();
    let read = |name: &str| fs::read_to_string(folder.path().join(name)).unwrap();
    let reload = json!({"username": "admin", "password": "made-up", "ca.crt": read("ca.crt")});
    let server = json!({
        "nginx.conf": SERVER, "users": "admin:{PLAIN}made-up",
        "tls.crt": read("tls.crt"), "tls.key": read("tls.key"),
    });
    for (name, data) in [("reload", reload), ("server", server)] {
        test_app.apply(&json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": data,
        }));
    }
    let mut pod = test_app.example("reload-https.yaml");
    run_nginx(&mut pod, "/etc/server/nginx.conf");
    test_app.apply(&pod);
    // Negative control: the server does require the password.
    pod["metadata"]["name"] = json!("anonymous");
    pod["spec"]["volumes"][0]["secret"]["items"] = json!([{"key": "ca.crt", "path": "ca.crt"}]);
    test_app.apply(&pod);
    test_app.ready("prometheus").await;
    test_app.ready("anonymous").await;
    test_app.set("2");
    for (pod, result) in [("prometheus", "admin 204"), ("anonymous", "- 401")] {
        test_app
            .until_logged(pod, "prometheus", &format!("POST /-/reload {result}"))
            .await;
    }
    test_app.close();
}
