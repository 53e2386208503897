//! The end of `make release-dry-run`: pushes the release in a folder to an empty registry, and
//! follows docs/reference/releases.md on a node that has no image of Quorate. Then tries the
//! manifest with the webhook.

use std::fs;

use anyhow::{Context, Result, ensure};
use quorate_harness::{
    Cluster,
    cluster::{Options, root},
    installation::until_it_protects,
    node::BUSYBOX,
    pages::{Shell, section},
};

#[tokio::main]
async fn main() -> Result<()> {
    let folder = fs::canonicalize(
        std::env::args()
            .nth(1)
            .context("usage: try-release FOLDER")?,
    )?;
    let options = Options {
        node: true,
        ..Options::default()
    };
    let cluster = Cluster::with(options).await?;
    let node = cluster.node.as_ref().context("no node")?;
    let _registry = node.start_registry().await?;
    let mut shell = Shell::new(&cluster, "default")?;
    shell.use_registry()?;
    shell.run(&format!(
        "cp '{}'/* .
        '{}/hack/release/release.sh' push . $REGISTRY --plain-http
        rm quorate-*.tar quorate-*.tgz
        helm pull oci://$REGISTRY/charts/quorate --version {} --plain-http",
        folder.display(),
        root().display(),
        env!("CARGO_PKG_VERSION"),
    ))?;
    let page = fs::read_to_string(root().join("docs/reference/releases.md"))?;
    for heading in ["The plugin", "With Helm", "With kubectl"] {
        let outcomes = shell.follow(section(&page, heading).context(heading)?)?;
        ensure!(outcomes > 0, "{heading} shows no outcome");
        if heading == "With kubectl" {
            until_it_protects(&cluster).await?;
        }
        println!("{heading}: works as written");
        // The API server starts the cache of a kind at its first use, and until that is ready, it
        // fails to delete the kind's objects. If its retry then meets a conflict, it forgets the
        // CRD for up to five minutes. A list with a selector returns once the cache is ready.
        shell.run(
            "helm uninstall quorate --namespace quorate-system --ignore-not-found --wait
            for kind in $(kubectl api-resources --api-group quorate.io -o name); do
                kubectl get $kind --all-namespaces --selector none
            done
            kubectl delete crd -l app.kubernetes.io/name=quorate",
        )?;
    }
    // The policy of quorate.yaml must be gone, so that only the webhook can inject.
    shell.run(&format!(
        "kubectl delete -f quorate.yaml --ignore-not-found
        kubectl apply -f quorate-webhook.yaml
        kubectl get mutatingwebhookconfigurations -o name | grep quorate
        kubectl -n quorate-system rollout status deployment/quorate-operator
        until kubectl quorate check | grep 'gets the sidecar'; do sleep 2; done
        sed 's|replicas: 3|replicas: 1|; s|busybox:1.37|{BUSYBOX}|' '{}' | kubectl apply -f -
        kubectl rollout status deployment/hello
        kubectl exec deployment/hello -c app -- grep hello /etc/quorate/hello/app.yaml",
        root().join("docs/examples/hello.yaml").display(),
    ))?;
    until_it_protects(&cluster).await?;
    println!("quorate-webhook.yaml: an injected pod has its file, and workloads are protected");
    Ok(())
}
