//! The configs of hello.yaml and the tutorial, with a Node.js service that watches its file.

use quorate_harness::{pages::Shell, programs::path_of, wait::wait_for};

use crate::{first_hour::says, site};

const DEPLOYMENT: &str = r"
apiVersion: apps/v1
kind: Deployment
metadata: {name: NAME}
spec:
  replicas: 2
  selector: {matchLabels: {app: NAME}}
  template:
    metadata:
      labels: {app: NAME, quorate.io/inject: 'true'}
      annotations: {quorate.io/config: NAME, quorate.io/watches-files: 'true'}
    spec:
      serviceAccountName: ACCOUNT
      terminationGracePeriodSeconds: 1
      containers:
      - name: app
        image: node:watching
        args: [/etc/quorate/NAME/FILE]
        readinessProbe: {httpGet: {port: 8080}, periodSeconds: 1, timeoutSeconds: 5}
";

/// The config of a page, and the key of its ConfigMap that is changed.
struct Service<'a> {
    name: &'a str,
    account: &'a str,
    file: &'a str,
    key: &'a str,
}

impl Service<'_> {
    fn change(&self, value: &str) -> String {
        let Self { name, key, .. } = self;
        format!(
            r#"kubectl patch configmap {name} -p '{{"data": {{"{key}": "{value}"}}}}'
            kubectl quorate watch {name}"#
        )
    }

    /// Waits until so many pods have read a value.
    async fn until_read(shell: &Shell<'_>, value: &str, pods: usize) {
        let readers = format!(
            "for pod in $(kubectl get pods -o name); do
                {{ kubectl logs $pod -c app; kubectl logs $pod -c app --previous || true; }} |
                    grep -c '^read .*{value}' || true
            done"
        );
        let read = wait_for(value, || async {
            let counts = shell.run(&readers).map_err(|error| error.to_string())?;
            let readers = counts.lines().filter(|count| *count != "0").count();
            (readers == pods).then_some(()).ok_or(counts)
        });
        read.await.unwrap();
    }

    async fn follows_changes_and_stops_a_crash(&self, shell: &Shell<'_>) {
        let Self { name, .. } = self;
        let deployment = (DEPLOYMENT.replace("NAME", name))
            .replace("ACCOUNT", self.account)
            .replace("FILE", self.file);
        let start = format!(
            "kubectl apply -f - <<'END'{deployment}END\nkubectl rollout status deployment/{name}"
        );
        says(shell, &start, &[]);
        for number in 1..=5 {
            let value = format!("change-{number}");
            says(shell, &self.change(&value), &["Ready: "]);
            Self::until_read(shell, &value, 2).await;
        }
        let crash = self.change("crash") + " || echo exit code $?";
        says(shell, &crash, &["rolled back", "exit code 3"]);
        let published = format!("kubectl quorate explain {name}");
        says(shell, &published, &["change-5"]);
        let untouched = "kubectl get pods -o jsonpath='{..containerStatuses[0].restartCount}' | xargs -n 1 | grep -cx 0";
        assert_eq!(shell.run(untouched).unwrap().trim(), "1");
        shell.run("kubectl delete deployments --all").unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`make soak` runs it, since it waits for twelve rollouts; watchers::compared has chokidar"]
async fn five_changes_arrive_and_a_crash_stops_at_its_canary() {
    let Some(cluster) = site::installed().await else {
        return;
    };
    let entrypoint = ["/usr/bin/node", "/app/service.js"];
    site::add_image(&cluster, "node:watching", "node", &entrypoint);
    let open = |namespace| {
        let shell = site::shell(&cluster, namespace);
        shell.install(&path_of("kubectl-quorate").unwrap()).unwrap();
        shell
    };

    let (shell, example) = (open("node-hello"), site::page("docs/examples/hello.yaml"));
    let (config, _) = example.split_once("---\n").unwrap();
    let start = format!(
        "kubectl create configmap hello\nkubectl create serviceaccount hello\nkubectl apply -f - <<'END'\n{config}END"
    );
    says(&shell, &start, &[]);
    let hello = Service {
        name: "hello",
        account: "hello",
        file: "app.yaml",
        key: "greeting",
    };
    hello.follows_changes_and_stops_a_crash(&shell).await;

    // The tutorial's own test may be using its namespaces.
    let tutorial = site::page("docs/get-started.md").replace("demo-", "node-");
    let (configs, _) = tutorial.split_once("\n[service.yaml]").unwrap();
    let shell = open("node-tutorial");
    shell.follow(configs).unwrap();
    let enter = "kubectl config set-context --current --namespace=node-staging
        kubectl create serviceaccount orders";
    says(&shell, enter, &[]);
    let orders = Service {
        name: "orders",
        account: "orders",
        file: "app.json",
        key: "receipt",
    };
    orders.follows_changes_and_stops_a_crash(&shell).await;
}
