//! The chart's injection policy and the kubectl plugin must produce the same pod, or reject it with
//! the same messages, for every case in `injection/`.

mod cases;
mod limits;
mod namespaces;
mod neighbours;
mod platforms;
mod startup;
mod warnings;
mod webhook;

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use quorate_harness::{
    Cluster,
    cluster::{Options, root},
    helm::Helm,
    process::output_for,
    programs::path_of,
    wait::wait_for,
};
use serde_json::{Value, json};

/// A namespace that the operator serves, so the policy applies.
const SERVED: &str = "shop";
/// A namespace without the policy.
const UNSERVED: &str = "elsewhere";
/// A namespace with the policy, in which Pod Security enforces `restricted`.
const STRICT: &str = "strict";
/// The label of the parameters, whose name depends on their content.
const PARAMETERS: &str = "app.kubernetes.io/component=injection";
/// Policies give the warnings only if the operator serves no webhook.
const WITHOUT_WEBHOOKS: &str = "--set=protection.enabled=false";
const TEMPLATES: [&str; 6] = [
    "warnings",
    "neighbours",
    "namespaces",
    "parameters",
    "mutation",
    "validation",
];

fn rendered(templates: &[&str], values: &[&str]) -> String {
    let options: Vec<String> = templates
        .iter()
        .flat_map(|name| ["-s".to_owned(), format!("templates/injection-{name}.yaml")])
        .collect();
    let options: Vec<&str> = options.iter().map(String::as_str).collect();
    Helm::new(None)
        .unwrap()
        .template(&[&options[..], &[WITHOUT_WEBHOOKS], values].concat())
        .unwrap()
}

/// Starts a cluster with the chart's injection in all of its namespaces but `UNSERVED`.
async fn cluster_with_injection(values: &[&str]) -> Cluster {
    let cluster = Cluster::with(Options {
        controller_manager: true,
        ..Options::default()
    })
    .await
    .unwrap();
    for namespace in ["quorate-system", SERVED, UNSERVED, STRICT] {
        cluster
            .kubectl(&["create", "namespace", namespace])
            .unwrap();
    }
    cluster
        .kubectl(&[
            "label",
            "namespace",
            STRICT,
            "pod-security.kubernetes.io/enforce=restricted",
        ])
        .unwrap();
    let served = format!("operator.namespaces={{{SERVED},{STRICT},kube-system,quorate-system}}");
    apply(
        &cluster,
        &rendered(&TEMPLATES, &[&["--set", &served], values].concat()),
    );
    for namespace in [SERVED, UNSERVED, STRICT, "kube-system", "quorate-system"] {
        wait_for("the default service account", || async {
            cluster
                .read(&format!(
                    "/api/v1/namespaces/{namespace}/serviceaccounts/default"
                ))
                .map_err(|error| error.to_string())
        })
        .await
        .unwrap();
    }
    // The API server applies new policies with a delay.
    wait_for("the mutation to be in force", || async {
        let labelled = create(&cluster, SERVED, &pod("probe", &[("config", "web")]))?;
        let annotated = create(
            &cluster,
            SERVED,
            &namespaces::annotated(&[("config", "web")]),
        )?;
        if has_sidecar(&labelled) && has_sidecar(&annotated) {
            Ok(())
        } else {
            Err("no sidecar".to_owned())
        }
    })
    .await
    .unwrap();
    wait_for("the validation to be in force", || async {
        create(&cluster, SERVED, &pod("probe", &[]))
            .map_or_else(|_| Ok(()), |_| Err("it was admitted".to_owned()))
    })
    .await
    .unwrap();
    cluster
}

fn apply(cluster: &Cluster, manifests: &str) {
    let file = cluster.folder().join("applied.yaml");
    fs::write(&file, manifests).unwrap();
    cluster
        .kubectl(&["apply", "-f", &file.display().to_string()])
        .unwrap();
}

fn pod(name: &str, annotations: &[(&str, &str)]) -> String {
    let annotations: serde_json::Map<String, Value> = annotations
        .iter()
        .map(|(name, value)| (format!("quorate.io/{name}"), (*value).into()))
        .collect();
    json!({"apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": name, "labels": {"quorate.io/inject": "true"}, "annotations": annotations},
        "spec": {"containers": [{"name": "app", "image": "app"}]}})
    .to_string()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Returns a pod as the API server would create it, or the error. Omits generated values.
fn create(cluster: &Cluster, namespace: &str, manifest: &str) -> Result<Value, String> {
    let pods = format!("/api/v1/namespaces/{namespace}/pods?dryRun=All&fieldValidation=Strict");
    let created = cluster.create(&pods, manifest);
    let mut pod = created.map_err(|error| error.to_string())?;
    for field in ["uid", "creationTimestamp", "namespace", "managedFields"] {
        pod["metadata"].as_object_mut().unwrap().remove(field);
    }
    // The name of the token's volume is random.
    let volumes = pod["spec"]["volumes"].as_array().into_iter().flatten();
    let random = volumes
        .filter_map(|volume| volume["name"].as_str())
        .find(|name| name.starts_with("kube-api-access-"));
    match random.map(str::to_owned) {
        Some(random) => {
            Ok(serde_json::from_str(&pod.to_string().replace(&random, "kube-api-access")).unwrap())
        }
        None => Ok(pod),
    }
}

/// Returns the plugin's output for a manifest, or its exit code and errors.
fn plugin(manifest: &str, options: &[&str]) -> Result<String, (Option<i32>, String)> {
    let mut plugin = Command::new(path_of("kubectl-quorate").unwrap());
    plugin
        .args(["inject", "-f", "-"])
        .args(options)
        .env("KUBECONFIG", "/dev/null");
    let output = output_for(&mut plugin, manifest).unwrap();
    if output.status.success() {
        Ok(text(&output.stdout))
    } else {
        Err((output.status.code(), text(&output.stderr)))
    }
}

fn sidecar(pod: &Value) -> Option<&Value> {
    pod["spec"]["initContainers"]
        .as_array()?
        .iter()
        .find(|container| container["name"] == "quorate-sidecar")
}

fn has_sidecar(pod: &Value) -> bool {
    sidecar(pod).is_some()
}

/// Returns the cases: name, pod and expected result.
fn table() -> Vec<(String, String, Value)> {
    let folder = root().join("tests/injection");
    let mut paths: Vec<PathBuf> = fs::read_dir(&folder)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| !path.ends_with("README.md"))
        .collect();
    paths.sort();
    let read = |path: &Path| {
        let text = fs::read_to_string(path).unwrap();
        let (pod, written) = text.split_once("\n---\n").unwrap();
        (
            format!("{pod}\n"),
            serde_yaml::from_str::<Value>(written).unwrap(),
        )
    };
    let (_, plain) = read(&folder.join("plain.yaml"));
    let row = |path: PathBuf| {
        let (pod, written) = read(&path);
        let expected = cases::expected(&serde_yaml::from_str(&pod).unwrap(), &written, &plain);
        let name = path.file_stem().unwrap().to_string_lossy().into_owned();
        (name, pod, expected)
    };
    paths.into_iter().map(row).collect()
}

/// Returns a case that is too large for a file.
fn large_pod() -> Value {
    let items =
        |count: usize, item: &dyn Fn(usize) -> Value| (0..count).map(item).collect::<Value>();
    let container = |n: usize| {
        json!({"name": format!("c{n}"), "image": "app", "volumeMounts": items(60, &|v| {
            json!({"name": format!("v{v}"), "mountPath": format!("/var/lib/application/data/{v}")})
        })})
    };
    let configs: Vec<String> = (0..50).map(|n| format!("config-{n}")).collect();
    let mut large: Value =
        serde_json::from_str(&pod("large", &[("config", &configs.join(","))])).unwrap();
    for n in 0..4 {
        large["metadata"]["annotations"][format!("quorate.io/mount.config-{n}")] =
            format!("/etc/{n}").into();
    }
    large["spec"]["containers"] = items(40, &container);
    large["spec"]["initContainers"] = items(40, &|n| container(40 + n));
    large["spec"]["volumes"] = items(
        60,
        &|v| json!({"name": format!("v{v}"), "configMap": {"name": "c"}}),
    );
    large["metadata"]["annotations"]["quorate.io/volume.config-4"] = "v0,v1".into();
    large
}

#[tokio::test(flavor = "multi_thread")]
async fn policy_and_plugin_inject_identically() {
    let cluster = cluster_with_injection(&[]).await;
    let (mut injected, mut untouched, mut rejected, mut guaranteed) = (0, 0, 0, 0);
    for (name, manifest, expected) in table() {
        let by_policy = create(&cluster, SERVED, &manifest);
        let by_plugin = plugin(&manifest, &[]);
        // Negative control: without the policy, pods are neither injected nor rejected.
        let by_nobody = create(&cluster, UNSERVED, &manifest).unwrap();
        assert_eq!(
            has_sidecar(&by_nobody),
            name.starts_with("injected"),
            "{name}"
        );
        if let Some(problems) = expected["rejected"].as_array() {
            let problems: Vec<&str> = problems
                .iter()
                .map(|problem| problem.as_str().unwrap())
                .collect();
            let rejection = by_policy.unwrap_err();
            assert!(
                rejection.ends_with(&format!("denied request: {}", problems.join("; "))),
                "{name}: {rejection}"
            );
            let (code, printed) = by_plugin.unwrap_err();
            let printed: Vec<&str> = printed
                .lines()
                .map(|line| line.splitn(2, &format!("Pod {name}: ")).last().unwrap())
                .collect();
            assert_eq!((code, printed), (Some(3), problems), "{name}");
            rejected += 1;
            continue;
        }
        let (by_policy, by_plugin) = (by_policy.unwrap(), by_plugin.unwrap());
        assert_eq!(
            by_policy,
            create(&cluster, UNSERVED, &expected.to_string()).unwrap(),
            "{name}"
        );
        assert_eq!(
            by_policy,
            create(&cluster, UNSERVED, &by_plugin).unwrap(),
            "{name}"
        );
        // The policy does not change pods that the plugin has injected.
        assert_eq!(
            by_policy,
            create(&cluster, SERVED, &by_plugin).unwrap(),
            "{name}"
        );
        if by_nobody["status"]["qosClass"] == "Guaranteed" && name != "guaranteed-small" {
            assert_eq!(by_policy["status"]["qosClass"], "Guaranteed", "{name}");
            guaranteed += 1;
        }
        if by_policy == by_nobody {
            untouched += 1;
        } else {
            injected += 1;
        }
    }
    assert!(
        injected >= 12 && untouched >= 3 && rejected >= 12 && guaranteed >= 3,
        "{injected} {untouched} {rejected} {guaranteed}"
    );

    let large = large_pod();
    let by_policy = create(&cluster, SERVED, &large.to_string()).unwrap();
    let by_plugin = plugin(&large.to_string(), &[]).unwrap();
    assert!(has_sidecar(&by_policy));
    assert_eq!(by_policy, create(&cluster, UNSERVED, &by_plugin).unwrap());

    // Pod Security's strictest level admits a compliant application with its sidecar. Negative
    // control: a pod that is not compliant.
    let (_, restricted, _) = table()
        .into_iter()
        .find(|(name, ..)| name == "security-context")
        .unwrap();
    assert!(has_sidecar(&create(&cluster, STRICT, &restricted).unwrap()));
    let rejection = create(&cluster, STRICT, &pod("loose", &[("config", "web")])).unwrap_err();
    assert!(
        rejection.contains("PodSecurity") && !rejection.contains("quorate-sidecar"),
        "{rejection}"
    );

    platforms::assigned_ids_are_left_out(&cluster).await;

    // A controller creates the pods of a workload, whether or not the plugin has injected it. Both
    // get the label by which the operator finds them.
    let deployment = |name: &str| {
        let template: Value = serde_json::from_str(&pod("template", &[("config", "web")])).unwrap();
        json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name, "namespace": SERVED},
            "spec": {"selector": {"matchLabels": {"app": name}}, "template": {"spec": template["spec"], "metadata": {
                "labels": {"app": name},
                "annotations": template["metadata"]["annotations"]}}}})
        .to_string()
    };
    apply(&cluster, &deployment("by-policy"));
    apply(&cluster, &plugin(&deployment("by-plugin"), &[]).unwrap());
    let mut sidecars = Vec::new();
    for name in ["by-policy", "by-plugin"] {
        let pod = wait_for("the deployment's pod", || async {
            let pods = cluster.kubectl(&[
                "-n",
                SERVED,
                "get",
                "pods",
                "-l",
                &format!("app={name},quorate.io/inject=true"),
                "-o",
                "json",
            ]);
            let pods: Value =
                serde_json::from_str(&pods.map_err(|error| error.to_string())?).unwrap();
            pods["items"]
                .get(0)
                .cloned()
                .ok_or_else(|| "there is none".to_owned())
        })
        .await
        .unwrap();
        sidecars.push(sidecar(&pod).cloned().unwrap());
    }
    assert_eq!(sidecars[0], sidecars[1]);

    warnings::admission_and_plugin_warn_alike(&cluster, warnings::Source::Policy);
    warnings::risky_takeovers_get_warnings(&cluster, warnings::Source::Policy);
    warnings::pods_that_will_lack_a_sidecar_are_warned_of(&cluster, warnings::Source::Policy);
    neighbours::no_order_of_injectors_blocks_a_pod(&cluster).await;
    limits::large_pods_meet_a_stated_limit(&cluster);
    limits::a_limit_range_has_an_answer(&cluster).await;
    namespaces::the_annotation_is_enough_outside_two_namespaces(&cluster);
    namespaces::only_annotated_pods_depend_on_the_policy(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn labelled_pods_never_start_without_a_sidecar() {
    let values = [
        "--set",
        "sidecar.image.tag=v9,injection.defaults.order=last,sidecar.resources.limits.cpu=250m",
    ];
    let cluster = cluster_with_injection(&values).await;

    // The plugin reads the parameters from the installation's ConfigMap, or from a rendered
    // manifest.
    let parameters = cluster.folder().join("parameters.yaml");
    let read = [
        "-n",
        "quorate-system",
        "get",
        "configmap",
        "-l",
        PARAMETERS,
        "-o",
        "yaml",
    ];
    fs::write(&parameters, cluster.kubectl(&read).unwrap()).unwrap();
    let manifest = pod("web", &[("config", "web"), ("memory-limit", "80Mi")]);
    let by_policy = create(&cluster, SERVED, &manifest).unwrap();
    let by_plugin = plugin(&manifest, &["--params", &parameters.display().to_string()]).unwrap();
    assert_eq!(by_policy, create(&cluster, UNSERVED, &by_plugin).unwrap());
    let of_sidecar = sidecar(&by_policy).unwrap();
    assert_eq!(
        (&of_sidecar["image"], &of_sidecar["resources"]["limits"]),
        (
            &json!("quorate/quorate-sidecar:v9"),
            &json!({"cpu": "250m", "memory": "80Mi"})
        )
    );
    assert!(of_sidecar["startupProbe"]["exec"].is_object());
    fs::write(&parameters, rendered(&TEMPLATES, &values)).unwrap();
    assert_eq!(
        plugin(&manifest, &["--params", &parameters.display().to_string()]).unwrap(),
        by_plugin
    );
    // Without either, the plugin uses the chart's default values.
    fs::write(&parameters, rendered(&["parameters"], &[])).unwrap();
    let by_default = plugin(&manifest, &[]).unwrap();
    assert_eq!(
        plugin(&manifest, &["--params", &parameters.display().to_string()]).unwrap(),
        by_default
    );
    assert_ne!(by_default, by_plugin);

    let rejected = |what: &'static str| {
        let (cluster, manifest) = (&cluster, &manifest);
        async move {
            wait_for(what, || async {
                match create(cluster, SERVED, manifest) {
                    Err(rejection) if rejection.contains(what) => Ok(()),
                    other => Err(format!("{other:?}")),
                }
            })
            .await
            .unwrap();
            let other = namespaces::annotated(&[]);
            assert!(!has_sidecar(&create(cluster, SERVED, &other).unwrap()));
        }
    };
    cluster
        .kubectl(&[
            "-n",
            "quorate-system",
            "delete",
            "configmap",
            "-l",
            PARAMETERS,
        ])
        .unwrap();
    rejected("no params found for policy binding").await;
    apply(&cluster, &rendered(&["parameters"], &values));
    cluster
        .kubectl(&[
            "delete",
            "mutatingadmissionpolicybinding",
            "quorate-injection",
        ])
        .unwrap();
    rejected("the pod has the label quorate.io/inject, but no sidecar: is there the MutatingAdmissionPolicy").await;
    // Pods injected by the plugin are admitted without the policy's parameters.
    create(&cluster, SERVED, &by_plugin).unwrap();

    // New values apply after each reinstallation. This needs a workaround: an API server whose last
    // policy with parameters was deleted does not watch the parameters of later ones.
    for tag in ["v10", "v11", "v12"] {
        let values = ["--set", &format!("sidecar.image.tag={tag}")];
        for kinds in [
            "mutatingadmissionpolicies,mutatingadmissionpolicybindings",
            "validatingadmissionpolicies,validatingadmissionpolicybindings",
        ] {
            cluster
                .kubectl(&["delete", kinds, "-l", "app.kubernetes.io/name=quorate"])
                .unwrap();
        }
        cluster
            .kubectl(&[
                "-n",
                "quorate-system",
                "delete",
                "configmap",
                "-l",
                PARAMETERS,
            ])
            .unwrap();
        wait_for("the policies to be gone", || async {
            if has_sidecar(&create(&cluster, SERVED, &manifest)?) {
                Err("there is a sidecar".to_owned())
            } else {
                Ok(())
            }
        })
        .await
        .unwrap();
        apply(&cluster, &rendered(&TEMPLATES, &values));
        wait_for("the new image", || async {
            let pod = create(&cluster, SERVED, &manifest)?;
            let image = sidecar(&pod).map(|sidecar| sidecar["image"].clone());
            if image == Some(format!("quorate/quorate-sidecar:{tag}").into()) {
                Ok(())
            } else {
                Err(format!("{image:?}"))
            }
        })
        .await
        .unwrap();
    }
}
