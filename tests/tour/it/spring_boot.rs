//! Follows the recipe for Spring Boot with a real application.

use quorate_harness::{pages::Shell, programs::path_of, wait::wait_for};

use crate::site;

const JAVA: &str = "/usr/lib/jvm/default-java/bin/java";
const CONTAINERS: &str = "kubectl get pods -o jsonpath='{..containerID}' | xargs -n 1 | sort";

async fn both_pods_answer(shell: &Shell<'_>, offer: &str) {
    let ask = "for pod in $(kubectl get pods -o name); do
        kubectl exec $pod -c app -- curl -fsS 127.0.0.1:8080
    done";
    let answered = wait_for(offer, || async {
        let answers = shell.run(ask).map_err(|error| error.to_string())?;
        answers.lines().eq([offer; 2]).then_some(()).ok_or(answers)
    });
    answered.await.unwrap();
}

fn the_pods_address_offers_no_refresh(shell: &Shell<'_>) {
    for (port, status) in [(8080, "404"), (9090, "000")] {
        let refresh = format!(
            "address=$(kubectl get pods -o jsonpath='{{.items[0].status.podIP}}')
            kubectl exec deployment/shop -c app -- curl -so /dev/null -w '%{{http_code}}' \
                -X POST $address:{port}/actuator/refresh || true"
        );
        assert_eq!(shell.run(&refresh).unwrap(), status);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`make soak` runs it, since it downloads Java and Spring Boot"]
async fn a_value_is_refreshed_and_a_bad_one_taken_back() {
    let Some(cluster) = site::installed().await else {
        return;
    };
    site::add_image(
        &cluster,
        "shop:1",
        "spring-boot",
        &[JAVA, "-jar", "/shop.jar"],
    );
    let shell = site::shell(&cluster, "spring");
    shell.install(&path_of("kubectl-quorate").unwrap()).unwrap();
    let page = site::page("docs/recipes/spring-boot.md");
    let (start, changes) = page.split_once("\n## ").unwrap();

    shell.follow(start).unwrap();
    both_pods_answer(&shell, "10% off").await;
    let first_containers = shell.run(CONTAINERS).unwrap();

    assert_eq!(shell.follow(changes).unwrap(), 2);
    both_pods_answer(&shell, "20% off").await;
    assert_eq!(shell.run(CONTAINERS).unwrap(), first_containers);
    let readers = "kubectl logs -l app=shop -c app --prefix --tail=-1 | \
        grep -F 'rejected value [90]' | cut -d / -f 2 | sort -u";
    assert_eq!(shell.run(readers).unwrap().lines().count(), 1);
    let status = shell.run("kubectl quorate status shop").unwrap();
    assert!(status.contains("rejected value [90]"), "{status}");
    the_pods_address_offers_no_refresh(&shell);
}
