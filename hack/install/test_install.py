"""`make install` with fake tools. The PATH has no real client, so nothing reaches a cluster."""

import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
REAL = "awk cat cp dirname git grep install make mkdir rm sed sort tr xargs echo"
FAKE = "cargo cc docker flock helm k3d kind kubectl minikube podman readelf skopeo sleep uname"
BUILT = [
    "hack/release/static.sh",
    "target/images/programs/images",
    "target/images/programs/kubectl-quorate",
]
BUILDS_OR_CHANGES = r"static\.sh|cargo install| build | copy | push | load |--wait"
MAC = {"FAKE_SYSTEM": "Darwin", "FAKE_MACHINE": "arm64"}
KIND = {"REGISTRY": None, "FAKE_PROVIDER": "kind://docker/dev/dev-control-plane"}
MINIKUBE = {"REGISTRY": None, "FAKE_MINIKUBE": "dev"}
K3D = {"REGISTRY": None, "FAKE_CONTEXT": "k3d-dev"}
DESKTOP = {"REGISTRY": None, "FAKE_CONTEXT": "rancher-desktop"}
K3S = {"FAKE_KUBECTL": "v1.34.1+k3s1"}
ARCHIVE = "target/images/quorate-PART.tar"
PUSHED = "registry.test/quorate/quorate-PART:TAG"
LOADED = "docker.io/quorate/quorate-PART:TAG"


class Install(unittest.TestCase):
    def setUp(self):
        self.home = Path(tempfile.mkdtemp(prefix="a home "))
        self.addCleanup(shutil.rmtree, self.home)
        self.clone = self.home / "clone"
        shutil.copytree(ROOT / "hack/install", self.clone / "hack/install")
        self.fake = self.clone / "hack/install/fake-tool.sh"
        for name in [
            "Makefile",
            "Cargo.toml",
            "hack/help.awk",
            "charts/quorate/Chart.yaml",
            *BUILT,
        ]:
            (self.clone / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(self.fake if name in BUILT else ROOT / name, self.clone / name)
        self.git("init")
        self.git("add", ".")
        self.git("commit", "--message=first")

    def git(self, *arguments):
        git = [shutil.which("git"), "-c", "user.name=test", "-c", "user.email=test@example.com"]
        subprocess.run([*git, *arguments], cwd=self.clone, env={}, check=True, capture_output=True)

    def make(self, goal="install", without="", answer="", succeeds=True, **variables):
        """Runs make, and keeps its output and the calls of the fake tools."""
        path = Path(tempfile.mkdtemp(dir=self.home))
        for name in set(f"{REAL} {FAKE}".split()) - set(without.split()):
            (path / name).symlink_to(self.fake if name in FAKE.split() else shutil.which(name))
        (self.home / "calls").write_text("")
        variables = {"YES": "1", "REGISTRY": "registry.test", **variables}
        settings = [f"{name}={value}" for name, value in variables.items() if value is not None]
        done = subprocess.run(
            ["make", goal, *settings],
            cwd=self.clone,
            env={"PATH": str(path), "HOME": self.home},
            input=answer,
            capture_output=True,
            text=True,
            check=False,
        )
        self.output = done.stdout + done.stderr
        self.calls = (self.home / "calls").read_text()
        self.assertEqual(done.returncode == 0, succeeds, self.output)

    def tag(self):
        return re.search(r"image\.tag=([^,]+)", self.calls)[1]

    def assert_calls(self, *expected):
        """Checks that these calls come in this order for each image, before Helm and the check."""
        for part in ("operator", "sidecar"):
            calls = [*expected, "--wait", "kubectl-quorate check", "--trial-pod"]
            calls = [call.replace("PART", part).replace("TAG", self.tag()) for call in calls]
            self.assertRegex(self.calls, "(?s)" + ".*".join(map(re.escape, calls)))

    def test_linux_needs_one_build_and_no_engine(self):
        self.make()
        self.assert_calls(
            "static.sh kubectl-quorate quorate-operator quorate-sidecar images",
            PUSHED,
            f"skopeo copy oci-archive:{ARCHIVE} docker://{PUSHED}",
            "image.repository=quorate/quorate-PART",
            "global.imageRegistry=registry.test ",
        )
        self.assertNotRegex(self.calls, "docker |podman |cargo install")

    def test_an_engine_pushes_without_skopeo(self):
        for engine, without in [("docker", "skopeo"), ("podman", "skopeo docker")]:
            self.make(without=without)
            self.assert_calls(f"{engine} load --input {ARCHIVE}", f"{engine} push {PUSHED}")

    def test_an_engine_builds_for_the_nodes(self):
        for engine, architecture, machine in [
            ("docker", "amd64", {**MAC, "without": "flock readelf"}),
            ("podman", "arm64", {**MAC, "FAKE_NODES": "arm64", "FAKE_FAILING": "docker info"}),
            ("docker", "arm64", {"FAKE_NODES": "amd64 arm64", "NODE_ARCH": "arm64"}),
            ("docker", "amd64", {"FAKE_LIBC": "libc.a"}),
            ("podman", "amd64", {"ENGINE": "podman"}),
        ]:
            self.make(**machine)
            self.assert_calls(
                f"{engine} build ",
                "--load" if engine == "docker" else "BUILDPLATFORM=linux/arm64",
                f"--platform linux/{architecture} --target PART --tag {PUSHED}",
                f"{engine} push {PUSHED}",
                f"io/arch={architecture}",
            )

    def test_local_clusters_load_archives(self):
        kind = f"kind load image-archive {ARCHIVE} --name dev"
        for cluster, load in [
            (KIND, kind),
            ({**KIND, "FAKE_PROVIDER": "kind://podman/dev/node"}, f"(podman) {kind}"),
            (MINIKUBE, f"minikube image load {ARCHIVE} --profile dev"),
            (K3D, f"k3d image import {ARCHIVE} --cluster dev"),
        ]:
            self.make(**cluster)
            self.assert_calls(LOADED, load, "global.imageRegistry= ")
        for engine in ("docker", "podman"):
            self.make(**KIND, **MAC, ENGINE=engine)
            self.assert_calls(f"{engine} save --output {ARCHIVE} {LOADED}", kind)

    def test_a_node_on_the_building_docker_needs_no_delivery(self) -> None:
        for context in ("docker-desktop", "rancher-desktop", "orbstack", "colima"):
            self.make(**MAC, REGISTRY=None, FAKE_CONTEXT=context, FAKE_DOCKER_HOST=context.upper())
            self.assert_calls("docker build ", f"--tag {LOADED}", "global.imageRegistry= ")
            self.assertNotRegex(self.calls, " push | save | load ")

    def test_the_nodes_docker_loads_what_others_have_built(self) -> None:
        for builder in ({}, {"ENGINE": "podman"}):
            self.make(**DESKTOP, **builder)
            self.assert_calls(LOADED, f"docker load --input {ARCHIVE}")

    def test_repositories_are_named_before_the_question(self) -> None:
        self.make(YES=None, succeeds=False)
        names = "registry.test/quorate/quorate-operator\n.*registry.test/quorate/quorate-sidecar\n"
        self.assertRegex(self.output, f"(?s){names}.*Continue")

    def test_little_memory_is_a_warning(self) -> None:
        for engine in ("docker", "podman"):
            for mebibytes, warns in [(1950, True), (3900, False)]:
                self.make(ENGINE=engine, FAKE_MEMORY=mebibytes << 20)
                self.assertEqual(f"{engine} has {mebibytes} MiB" in self.output, warns)

    def test_k3s_works_with_a_kubeconfig_that_helm_finds(self) -> None:
        for found in ({"KUBECONFIG": "k3s.yaml"}, {"FAKE_HOME_SERVER": "k3s"}):
            self.make(**K3S, **found)
            self.assert_calls(PUSHED)

    def test_problems_are_named_before_any_build(self):
        for message, case in [
            ("missing: cargo.*missing: cc.*missing: kubectl.*missing: helm", {"without": FAKE}),
            ("missing: a clone", {"without": "git"}),
            ("missing: helm 3.19", {"FAKE_HELM": "v3.9.4"}),
            ("missing: a current context", {"FAKE_FAILING": "current-context"}),
            ("staging cannot be listed", {"FAKE_FAILING": "get nodes"}),
            ("cannot list the releases", {"FAKE_FAILING": "helm list"}),
            ("have: amd64 arm64. Set NODE_ARCH", {"FAKE_NODES": "arm64 amd64"}),
            ("have: none", {"FAKE_NODES": ""}),
            (
                "running Docker or Podman.*REGISTRY",
                {**MAC, "FAKE_FAILING": " info", "REGISTRY": ""},
            ),
            ("missing: a running podman", {"ENGINE": "podman", "without": "podman"}),
            ("must be docker or podman", {"ENGINE": "other"}),
            ("plugin buildx", {**MAC, "FAKE_FAILING": "buildx"}),
            ("missing: libc.a", {"FAKE_LIBC": "libc.a", "without": "docker podman"}),
            ("flock or readelf", {"without": "flock docker podman"}),
            ("flock or readelf", {"without": "readelf docker podman"}),
            ("missing: skopeo", {"without": "skopeo docker podman"}),
            ("missing: REGISTRY", {"REGISTRY": None}),
            ("REGISTRY.*docker context", {**DESKTOP, "FAKE_DOCKER_HOST": "colima"}),
            ("REGISTRY.*docker context", {**DESKTOP, "without": "docker"}),
            ("REGISTRY.*dockerd in Rancher", {**DESKTOP, "FAKE_RUNTIME": "containerd"}),
            ("missing: KUBECONFIG", K3S),
            ("missing: KUBECONFIG", {**K3S, "FAKE_HOME_SERVER": "another"}),
            ("missing: KUBECONFIG", {**K3S, "FAKE_FAILING": "config view"}),
            ("missing: kind", {**KIND, "without": "kind"}),
            ("missing: minikube", {**MINIKUBE, "without": "minikube"}),
            ("missing: k3d", {**K3D, "without": "k3d"}),
            ("kind finds no cluster de ", {**KIND, "FAKE_PROVIDER": "kind://docker/de/node"}),
            ("must be a host", {"REGISTRY": "https://me:hunter2@registry.test"}),
            ("must be a host", {"REGISTRY": "team"}),
            ("needs your account", {"REGISTRY": "docker.io"}),
            ("missing: the namespace shpo", {"FAKE_SERVED": "shpo"}),
            ("Helm rejects", {"FAKE_FAILING": "dry-run"}),
        ]:
            with self.subTest(message):
                self.make(succeeds=False, **case)
                self.assertRegex(self.output, f"(?s){message}")
                self.assertNotIn("hunter2", self.output)
                self.assertNotRegex(self.calls, BUILDS_OR_CHANGES)

    def test_it_names_the_context_and_asks(self):
        for answer, yes, goes_on in [("", None, False), ("n\n", "0", False), ("y\n", None, True)]:
            self.make(YES=yes, answer=answer, succeeds=goes_on)
            self.assertRegex(self.output, r"(?s)context staging.*\[y/N\]")
            self.assertEqual(bool(re.search(BUILDS_OR_CHANGES, self.calls)), goes_on)

    def test_every_call_names_the_confirmed_context(self):
        self.make()
        calls = re.findall(r"(?m)^(?:kubectl|helm).*", self.calls)
        others = [call for call in calls if "context staging" not in call]
        versions = ["helm version --short", "kubectl version --client"]
        self.assertEqual(others, [*versions, "kubectl config current-context"])

    def test_an_upgrade_keeps_values_and_registry(self):
        values = (
            "global:\n  imageRegistry: registry.test\noperator:\n  namespaces:\n  - shop\n  - b"
        )
        self.make(REGISTRY=None, FAKE_VALUES=values)
        self.assert_calls(f"docker://{PUSHED}", "--reset-then-reuse-values")
        self.assertNotIn("protection", self.calls)
        self.assertIn("check --context staging --namespace shop\n", self.calls)

    def test_the_users_values_stay_text_and_win(self):
        self.make(VALUES="my values.yaml", SET="a={b,c},d=it's *")
        self.assert_calls("--values my values.yaml --set a={b,c},d=it's * ")

    def test_only_other_code_gets_another_tag(self):
        tags = []
        for name in ["notes.txt", "values.yaml", "Cargo.toml", "hack/release/new"]:
            (self.clone / name).write_text("changed")
            self.make()
            tags.append(self.tag())
        self.assertEqual([tags.index(tag) for tag in tags], [0, 0, 2, 3])

    def test_docker_hub_and_localhost_have_own_rules(self):
        self.make(REGISTRY="docker.io/team/")
        self.assert_calls("docker://docker.io/team/quorate-PART:TAG", "repository=quorate-PART")
        for registry, is_plain in [("localhost:5000", True), ("localhost.test:5000", False)]:
            self.make(REGISTRY=registry)
            self.assertEqual("tls-verify=false" in self.calls, is_plain)

    def test_a_failed_step_ends_the_installation(self):
        for failing, message, next_step in [
            ("static.sh", "static.sh has failed", "2/4"),
            ("skopeo copy", "skopeo login registry.test", "3/4"),
            ("--wait", "imagePullSecrets", "4/4"),
            ("quorate check", "kubectl-quorate has failed", "Quorate runs"),
            ("--trial-pod", "kubectl-quorate has failed", "Quorate runs"),
        ]:
            self.make(FAKE_FAILING=failing, succeeds=False)
            self.assertIn(message, self.output)
            self.assertNotIn(next_step, self.output)
            self.assertEqual(self.calls.count("--trial-pod"), int(failing == "--trial-pod"))

    def test_a_skipped_trial_is_told(self):
        for result in ["ok", "skipped"]:
            self.make(FAKE_TRIAL=result)
            self.assertEqual("The trial pod was skipped" in self.output, result == "skipped")

    def test_the_plugin_alone_needs_no_cluster(self):
        self.make("plugin", without="kubectl helm")
        self.assertTrue((self.home / ".cargo/bin/kubectl-quorate").exists())
        self.assertIn("first on your PATH", self.output)

    def test_help_has_each_task_in_one_group(self):
        self.make("help")
        described = re.findall(r"(?m)^([a-z-]+):.*## ", (ROOT / "Makefile").read_text())
        self.assertCountEqual(re.findall(r"(?m)^  make (\S+)", self.output), described)
