"""Follows the pages on Spring with real services. README.md says how to run it."""

import json
import random
import re
import shutil
import time
import unittest

from jars import HERE, ROOT
from shell import Shell, blocks, image, jar, until

GUIDE = "docs/guides/spring-cloud-config.md"
RECIPE = "docs/recipes/spring-boot.md"
REFRESH = "http://127.0.0.1:9090/actuator/refresh"
PERIOD = 30


def steps(heading, app):
    """Returns the guide's commands for another service than billing."""
    return [(text.replace("billing", app), shown) for text, shown in blocks(GUIDE, heading)]


def deployment(name, image_name, replicas, **variables):
    container = {
        "name": "app",
        "image": image_name,
        "env": [{"name": key, "value": value} for key, value in variables.items()],
        "readinessProbe": {"httpGet": {"port": 8080}, "periodSeconds": 3, "timeoutSeconds": 10},
    }
    pod = {"containers": [container], "terminationGracePeriodSeconds": 5}
    template = {"metadata": {"labels": {"app": name}}, "spec": pod}
    spec = {"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": template}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec}


class Boot4(unittest.TestCase):
    boot = "4"

    def setUp(self):
        name = self.id().split(".test_")[-1].replace("_", "-")
        self.shell = Shell(f"boot{self.boot}-{name}"[:40].strip("-"))
        self.addCleanup(self.shell.close)

    def start(self, *workloads):
        for workload in workloads:
            self.shell.run(f"kubectl apply -f - <<'END'\n{json.dumps(workload)}\nEND")
        self.shell.run("kubectl rollout status deployment")

    def refusers(self, app):
        """Returns the pods in which Spring has refused the bad discount."""
        logs = {pod: self.shell.run(f"kubectl logs {pod} -c app") for pod in self.shell.pods(app)}
        return [pod for pod, log in logs.items() if "rejected value [90]" in log]

    def test_the_recipe_refreshes_and_rolls_back(self):
        shell, name = self.shell, image("recipe", self.boot)
        shell.follow([(text.replace("shop:1", name), shown) for text, shown in blocks(RECIPE)])
        self.assertEqual(shell.offers("shop"), ["10% off"] * 2)
        containers = shell.containers("shop")
        for heading in "Change a value", "Set a bad value":
            shell.follow(blocks(RECIPE, heading))
            until(lambda: shell.offers("shop") == ["20% off"] * 2, "the good value")
        self.assertEqual(shell.containers("shop"), containers)
        self.assertEqual(len(self.refusers("shop")), 1)
        status = shell.attempt("kubectl quorate status shop -o wide").stdout
        self.assertIn("rejected value [90]", re.sub(r"\s+log\|\s+", " ", status))
        address = shell.run("kubectl get pods -o jsonpath='{.items[0].status.podIP}'")
        for port, status in (8080, "404"), (9090, "000"):
            curl = (
                f"curl -so /dev/null -w '%{{http_code}}' -X POST {address}:{port}/actuator/refresh"
            )
            answer = shell.attempt(f"kubectl exec deployment/shop -c app -- {curl}")
            self.assertEqual(answer.stdout, status)

    def start_with_a_config_server(self, replicas):
        shell = self.shell
        shutil.copytree(HERE / "config-repo", shell.home / "config-repo")
        shell.run("kubectl create configmap config-repo --from-file=config-repo")
        server = deployment("server", image("server", self.boot), 1, ENCRYPT_KEY="example")
        pod = server["spec"]["template"]["spec"]
        pod["volumes"] = [{"name": "repo", "configMap": {"name": "config-repo"}}]
        pod["containers"][0]["volumeMounts"] = [{"name": "repo", "mountPath": "/config-repo"}]
        self.start(server)
        address = shell.run("kubectl get pods -o jsonpath='{.items[0].status.podIP}:8080'")
        workloads = []
        for app, count in replicas.items():
            profile = "SPRING_CLOUD_CONFIG_PROFILE" if app == "legacy" else "SPRING_PROFILES_ACTIVE"
            variables = {"CONFIG_SERVER": address, profile: "prod"}
            workloads.append(deployment(app, image(app, self.boot), count, **variables))
        self.start(*workloads)

    def properties(self, app):
        return [json.loads(self.shell.get(pod, "/properties")) for pod in self.shell.pods(app)]

    def move(self):
        """Follows the guide. The pause only saves a rollout for each of the first steps."""
        shell = self.shell
        shell.variables |= {"ENCRYPT_KEY": "example", "REFRESH_PASSWORD": "example"}
        shutil.copy(jar("billing", self.boot), shell.home)
        shell.run("kubectl rollout pause deployment shop billing legacy")
        for heading in "A mandatory import", "Encrypted values", "Spring Security":
            shell.follow(blocks(GUIDE, heading))
        shell.run("kubectl set env deployment/legacy --from=secret/encrypt-key")
        shell.follow(steps("Name, profile and label", "legacy"))
        restart, legacy = (steps("Restart for each change", app) for app in ("billing", "legacy"))
        changes, waits = zip(
            restart, legacy, blocks(GUIDE, "Refresh without a restart"), strict=True
        )
        shell.follow(changes)
        shell.run("kubectl delete deployment server --cascade=foreground")
        shell.run("kubectl rollout resume deployment shop billing legacy")
        shell.follow(waits)

    def set_discount(self, app, discount):
        file = self.shell.home / f"config-repo/{app}.yml"
        file.write_text(re.sub(r"discount: \d+", f"discount: {discount}", file.read_text()))
        patch = json.dumps({"data": {file.name: file.read_text()}})
        self.shell.run(f"kubectl patch configmap {app} -p '{patch}'")

    def test_services_move_from_a_config_server(self):
        shell, replicas = self.shell, {"shop": 2, "billing": 2, "legacy": 1}
        self.start_with_a_config_server(replicas)
        before = {app: self.properties(app)[0] for app in replicas}
        checks = {app: steps("Compare the properties", app) for app in ("billing", "legacy")}
        shell.follow([record for record, _ in checks.values()])
        self.move()
        shell.follow(checks["legacy"][1:])
        self.assertIn("shop.winner=legacy-prod\n", (shell.home / "legacy.after").read_text())
        differences = shell.attempt(checks["billing"][1][0]).stdout
        self.assertEqual(
            re.findall("(?m)^[<>].*", differences),
            ["< shop.base=jar-prod", "> shop.base=application"],
        )
        for app, count in replicas.items():
            self.assertEqual(before[app]["shop.winner"], f"{app}-prod")
            self.assertEqual(before[app]["shop.password"], "decrypted")
            # The guide names this difference: the jar's file for a profile no longer wins.
            self.assertEqual(
                before[app]["shop.base"], "application" if app == "legacy" else "jar-prod"
            )
            expected = {**before[app], "shop.base": "application"}
            self.assertEqual(self.properties(app), [expected] * count)

        containers = shell.containers("shop")
        for discount, code in (20, 0), (90, 3):
            self.set_discount("shop", discount)
            self.assertEqual(shell.attempt("kubectl quorate watch shop").returncode, code)
            until(lambda: shell.offers("shop") == ["20% off"] * 2, "the good value")
        self.assertEqual((shell.containers("shop"), len(self.refusers("shop"))), (containers, 1))

        def created():
            events = "kubectl get events --field-selector reason=SuccessfulCreate"
            return set(re.findall(r"Created pod: (billing-\S+)", shell.run(events)))

        old, earlier = shell.pods("billing"), created()
        self.set_discount("billing", 90)
        watch = shell.attempt("kubectl quorate watch deployment/billing")
        self.assertEqual(watch.returncode, 3, watch)
        self.assertEqual(len(created() - earlier), 1)
        self.assertEqual([shell.get(pod) for pod in old], ["10% off"] * 2)

    def test_the_chart_changes_only_what_an_edit_concerns(self):
        shell, chart = self.shell, self.shell.home / "docs/examples/spring-config"
        shutil.copytree(ROOT / "docs/examples/spring-config", chart)
        values = (chart / "values.yaml").read_text()
        name = image("recipe", self.boot)
        (chart / "values.yaml").write_text(re.sub(r"image: \S+", f"image: {name}", values))
        deploy = blocks(GUIDE, "Several services and environments")
        shell.follow(deploy)
        self.assertEqual(shell.offers("shop"), ["10% off"] * 2)
        self.assertEqual(shell.offers("billing"), ["5% off"] * 2)
        containers = [shell.containers(app) for app in ("shop", "billing")]
        (chart / "config-repo/shop-prod.yml").write_text("shop.discount: 20\n")
        (chart / "config-repo/application-staging.yml").write_text("shop.discount: 30\n")
        shell.follow(deploy)
        self.assertEqual(shell.offers("shop"), ["20% off"] * 2)
        self.assertEqual([shell.containers(app) for app in ("shop", "billing")], containers)

    def test_the_chart_moves_folders(self):
        shell, chart = self.shell, self.shell.home / "docs/examples/spring-config"
        shutil.copytree(ROOT / "docs/examples/spring-config", chart)
        repository = chart / "config-repo"
        (repository / "application-prod.yml").write_text("shop.winner: application-prod\n")
        (repository / ".git").mkdir()
        (repository / ".git/pack").write_bytes(random.Random(0).randbytes(2_000_000))
        (repository / "shared").mkdir()
        (repository / "shared/pool.yml").write_text("shop.pool: 4\n")
        service = {"image": image("plain", self.boot), "replicas": 1}
        services = {"billing": service, "shop": {**service, "refresh": REFRESH}}
        for app in services:
            (repository / app).mkdir()
            (repository / app / "application.properties").write_bytes(b"shop.city=Z\xfcrich\n")
            (repository / app / f"{app}.yml").write_text(
                "spring.config.import: ../shared/pool.yml\nshop: {winner: folder, own: first}\n"
            )
        values = {"environments": ["staging", "prod"], "searchPaths": ["{application}"]}
        (chart / "values.yaml").write_text(json.dumps({**values, "services": services}))
        for own in "first", "second":
            for app in services:
                file = repository / app / f"{app}.yml"
                file.write_text(file.read_text().replace("first", own))
            shell.follow(blocks(GUIDE, "Several services and environments"))
            for app, discount in ("billing", "5"), ("shop", "10"):
                expected = {"winner": "application-prod", "city": "Zürich", "pool": "4"}
                expected |= {"own": own, "discount": discount}
                expected = {f"shop.{key}": value for key, value in expected.items()}
                self.assertEqual(self.properties(app), [expected])

    def test_each_service_runs_its_job_once_in_each_period(self):
        shell, runs = self.shell, set()
        rights = "--clusterrole=quorate-locks --group=system:serviceaccounts"
        shell.run(f"kubectl create rolebinding locks {rights}")
        replicas, workloads = {"orders": 3, "payments": 1}, []
        for app, count in replicas.items():
            jobs = deployment(app, image("jobs", self.boot), count, SPRING_APPLICATION_NAME=app)
            metadata = jobs["spec"]["template"]["metadata"]
            metadata["labels"]["quorate.io/inject"] = "true"
            metadata["annotations"] = {"quorate.io/api": "unix"}
            workloads.append(jobs)
        self.start(*workloads)
        first = int(time.time()) // PERIOD + 1

        def printed(words):
            """Returns each pod that has printed these words, with the number behind them."""
            logs = shell.attempt("kubectl logs -l app -c app --prefix --tail=-1 --ignore-errors")
            found = re.findall(rf"(?m)^\[pod/(\S+)/app\] {words} (\d+)$", logs.stdout)
            return {(pod, int(number)) for pod, number in found}

        def runners(app, period):
            runs.update(printed("period"))
            return [pod for pod, number in runs if number == period and pod.startswith(app)]

        (victim,) = until(lambda: runners("orders", first + 1), "a run")
        shell.run(f"kubectl delete pod {victim} --force --grace-period=0")
        until(lambda: runners("orders", first + 4), "the later runs")
        for app in replicas:
            self.assertEqual([len(runners(app, first + n)) for n in range(4)], [1] * 4, runs)

        # All these pods have the page's leader too.
        leader, term = max(printed("leading in term"), key=lambda line: line[1])
        shell.run(f"kubectl delete pod {leader}")
        until(lambda: any(later > term for _, later in printed("leading in term")), "a new leader")


class Boot3(Boot4):
    boot = "3"
