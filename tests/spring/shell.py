"""A cluster with Quorate and images of Spring services, and a user's shell beside it."""

import atexit
import os
import re
import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable
from functools import cache
from pathlib import Path

import jars
import registry
from jars import ROOT

FOLDER = Path(tempfile.mkdtemp())
atexit.register(shutil.rmtree, FOLDER)
DEADLINE = 600
DIAGNOSIS = """kubectl get pods,dcfg -o wide; kubectl get events | tail -20
for pod in $(kubectl get pods -o name); do kubectl logs $pod --all-containers --tail=15; done"""


def until[T](probe: Callable[[], T | None], what: str) -> T:
    """Returns the first true result of `probe`."""
    end = time.monotonic() + DEADLINE
    while not (result := probe()):
        assert time.monotonic() < end, f"waited in vain for {what}"
        time.sleep(1)
    return result


def output(*command: str | Path) -> str:
    return subprocess.check_output(command, text=True).strip()


@cache
def java_layer() -> registry.Blob:
    tree = FOLDER / "java"
    output(ROOT / "hack/debian-tree.sh", tree, "curl")
    output(
        "jlink",
        "--add-modules=java.se,jdk.management,jdk.net,jdk.unsupported",
        f"--output={tree}/java",
    )
    (tree / "tmp").mkdir(exist_ok=True)
    (tree / "tmp").chmod(0o1777)
    return registry.layer({path.name: path for path in tree.iterdir()})


def jar(name: str, boot: str) -> Path:
    folder = Path(os.environ.get("JARS", FOLDER), f"boot-{boot}")
    folder.mkdir(parents=True, exist_ok=True)
    if not (folder / f"{name}.jar").exists():
        jars.build(name, boot, folder)
    return folder / f"{name}.jar"


@cache
def image(name: str, boot: str) -> str:
    layers = [java_layer(), registry.layer({"app.jar": jar(name, boot)})]
    options = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx256m"]
    command = ["/java/bin/java", *options, "-jar", "/app.jar"]
    return registry.push(f"{name}-{boot}", layers, Entrypoint=command, Env=["PATH=/usr/bin"])


@cache
def tools() -> Path:
    """Installs Quorate, and returns the folder of a user's programs."""
    folder = FOLDER / "bin"
    folder.mkdir()
    (folder / "kubectl").symlink_to(os.environ["KUBECTL"])
    (folder / "helm").symlink_to(output(ROOT / "hack/helm.sh"))
    programs = Path(os.environ.get("PROGRAMS", ROOT / "target/debug"))
    (folder / "kubectl-quorate").symlink_to(programs / "kubectl-quorate")
    output(ROOT / "hack/debian.sh", "unzip", "jq")
    values = ["protection.enabled=true", "replicaCount=1"]
    for name, key in ("quorate-operator", "image"), ("quorate-sidecar", "sidecar.image"):
        # Java's layer has the C library too.
        layers = [java_layer(), registry.layer({name: programs / name})]
        registry.push(name, layers, Entrypoint=[f"/{name}"], User="65532:65532")
        values += [f"{key}.registry={registry.ON_NODE}", f"{key}.tag={name}"]
        values.append(f"{key}.repository={registry.REPOSITORY}")
    release = ["quorate", str(ROOT / "charts/quorate"), "--namespace=quorate-system"]
    options = ["--create-namespace", "--wait", f"--set={','.join(values)}"]
    output(folder / "helm", "install", *release, *options)
    check = [str(folder / "kubectl-quorate"), "check"]
    until(lambda: not subprocess.run(check, capture_output=True, check=False).returncode, "check")
    return folder


def blocks(page: str, heading: str = "") -> list[tuple[str, str]]:
    """Returns the commands below a heading, each with the end of its output if that is shown."""
    text = (ROOT / page).read_text()
    section = text.split(f"\n## {heading}\n")[1] if heading else text
    pattern = r"```sh\n(.*?)```\n(?:```text\n(.*?)```)?"
    found = re.findall(pattern, section.split("\n## ")[0], re.S)
    assert found, f"{page} has no commands below {heading!r}"
    return found


class Shell:
    """A shell in an empty folder, whose context has a new namespace."""

    def __init__(self, namespace: str) -> None:
        self.home = FOLDER / namespace
        self.home.mkdir()
        self.variables = {
            **os.environ,
            "PATH": f"{tools()}:{os.environ['PATH']}",
            "HOME": str(self.home),
            "KUBECONFIG": shutil.copy(os.environ["KUBECONFIG"], str(self.home / ".kubeconfig")),
        }
        self.run(f"""kubectl create namespace {namespace}
            kubectl config set-context --current --namespace {namespace}
            kubectl wait --for=create serviceaccount/default""")

    def attempt(self, commands: str) -> subprocess.CompletedProcess[str]:
        command = ["timeout", str(DEADLINE), "bash", "-euo", "pipefail", "-c", commands]
        return subprocess.run(
            command, cwd=self.home, env=self.variables, capture_output=True, text=True, check=False
        )

    def run(self, commands: str) -> str:
        """Runs commands, which must all succeed, and returns their output."""
        done = self.attempt(commands)
        assert not done.returncode, (
            f"{commands}\n{done.stdout}{done.stderr}{self.attempt(DIAGNOSIS).stdout}"
        )
        return done.stdout

    def follow(self, steps: list[tuple[str, str]]) -> None:
        """Runs blocks of a page. In the output that it shows, `…` stands for any text."""
        for commands, shown in steps:
            printed = self.run(commands)
            pattern = ".*".join(map(re.escape, shown.split("…")))
            assert re.search(rf"(?m)^{pattern}\Z", printed) or not shown, (shown, printed)

    def pods(self, app: str) -> list[str]:
        """Returns the names of the pods that are not being deleted."""
        alive = "{{if not .metadata.deletionTimestamp}}{{.metadata.name}} {{end}}"
        template = "{{range .items}}" + alive + "{{end}}"
        return sorted(
            self.run(f"kubectl get pods -l app={app} -o go-template='{template}'").split()
        )

    def containers(self, app: str) -> list[str]:
        pods = " ".join(self.pods(app))
        return sorted(self.run(f"kubectl get pods {pods} -o jsonpath='{{..containerID}}'").split())

    def get(self, pod: str, path: str = "/") -> str:
        return self.run(f"kubectl exec {pod} -c app -- curl -fsS 127.0.0.1:8080{path}").strip()

    def offers(self, app: str) -> list[str]:
        return [self.get(pod) for pod in self.pods(app)]

    def close(self) -> None:
        self.run("kubectl delete deployments --all --cascade=foreground")
