"""Protected workloads under Kubernetes' own controllers and the chart. Only kubelet is played."""

import base64
import json
import os
import subprocess
import sys
import threading
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from functools import cache
from pathlib import Path

from cluster import NAMESPACE, Programs, get, kubectl, own_address, until
from facts import Json

ROOT = Path(__file__).resolve().parents[2]
SYSTEM = "quorate-system"
NODE = "node"
CONTROLLERS = "deployment,replicaset,statefulset,daemonset,garbagecollector"
KINDS = "deployments,statefulsets,daemonsets"
# With this value of MODE, the application crashes at its start.
BAD = "bad"
# With this one, it is ready, and only a gate sees its errors.
ERRORS = "errors"
# This value of MODE works only with the same password, and that password only with it.
PAIRED = "paired"
# The addresses of pods without and with errors.
ADDRESSES = (own_address(), own_address(second=True))
# The seconds between two looks. Waits span bake times, and each list costs CPU time.
PAUSE = 1.0

# Each workload has a ConfigMap and a Secret of its own name.
UNCHANGED = {"unchanged": "Deployment"}
RESTING = {"resting-web": "Deployment", "resting-db": "StatefulSet", "resting-agent": "DaemonSet"}
BAKING = {"baking-web": "Deployment", "baking-db": "StatefulSet"}
REJECTED = {"rejected-web": "Deployment", "rejected-db": "StatefulSet"}
CONTROLS = {"control-web": "Deployment", "control-db": "StatefulSet"}
WORKLOADS = UNCHANGED | RESTING | BAKING | REJECTED | CONTROLS
# Those of record_verdicts.py.
JUDGED = dict.fromkeys(("halted", "closed", "held", "gated", "retried"), "Deployment")
# Those of record_versions.py.
VERSIONED = {"calm": "StatefulSet", "hurt": "StatefulSet", "released": "Deployment"}
# Those of record_trials.py.
TRIED = dict.fromkeys(("joint", "first", "follower", "accident"), "Deployment")
TRIED["members"] = "StatefulSet"
KIND_OF = WORKLOADS | JUDGED | VERSIONED | TRIED


@cache
def replicas(name: str) -> int:
    """Returns the number of a workload's pods, which depends on the release. There is one node."""
    return 1 if KIND_OF[name] == "DaemonSet" else int(get(reference(name))["spec"]["replicas"])


def manifest(name: str) -> list[Json]:
    """Returns a protected workload and its sources."""
    kind, labels = KIND_OF[name], {"app": name}
    container = {
        "name": "app",
        "image": "none",
        "envFrom": [{"configMapRef": {"name": name}}],
        "volumeMounts": [{"name": "login", "mountPath": "/login"}],
    }
    pod = {
        "nodeName": NODE,
        "tolerations": [{"operator": "Exists"}],
        # No kubelet has to confirm a deletion.
        "terminationGracePeriodSeconds": 0,
        "containers": [container],
        "volumes": [{"name": "login", "secret": {"secretName": name}}],
    }
    spec: Json = {
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": pod},
    }
    if kind != "DaemonSet":
        spec["replicas"] = 2
    source = {"apiVersion": "v1", "metadata": {"name": name}}
    metadata = {"name": name, "annotations": {"quorate.io/protect": "true"}}
    return [
        source | {"kind": "ConfigMap", "data": {"MODE": "one"}},
        source | {"kind": "Secret", "stringData": {"password": "made-up"}},
        {"apiVersion": "apps/v1", "kind": kind, "metadata": metadata, "spec": spec},
    ]


def reference(name: str) -> str:
    """Returns a workload as kubectl and the plugin name it."""
    return f"{KIND_OF[name].lower()}/{name}"


def set_mode(name: str, mode: str) -> None:
    """Changes a workload's ConfigMap."""
    kubectl("patch", f"configmap/{name}", "--patch", json.dumps({"data": {"MODE": mode}}))


def statuses() -> dict[str, Json]:
    """Returns the status of each workload's config."""
    configs = get("dcfg")["items"]
    return {one["spec"]["workload"]["name"]: one.get("status", {}) for one in configs}


def is_ready(status: Json) -> bool:
    """Whether a status has the condition Ready."""
    conditions = status.get("conditions", [])
    return any((one["type"], one["status"]) == ("Ready", "True") for one in conditions)


def until_phase(names: Collection[str], phase: str, revision: int) -> None:
    """Waits until the configs of these workloads have a phase and a revision."""

    def have_it() -> bool:
        found = statuses()
        own = [found.get(name, {}) for name in names]
        return all(
            (one.get("phase"), one.get("revision")) == (phase, revision)
            and (phase != "Published" or is_ready(one))
            for one in own
        )

    until(f"{phase} with revision {revision} of {', '.join(names)}", have_it, PAUSE)


def modes(name: str) -> list[str]:
    """Returns what a workload's pods read from their copies, or why they do not, sorted."""
    pods = get("pods", selector=f"app={name}")["items"]
    maps = {one["metadata"]["name"]: one for one in get("configmaps")["items"]}

    def mode(pod: Json) -> str:
        if source_of(pod) == name:
            return "no copy"
        if not is_ready(pod["status"]):
            return "not ready"
        # The two lists are not from the same moment.
        return str(maps.get(source_of(pod), {}).get("data", {}).get("MODE"))

    return sorted(map(mode, pods))


def until_modes(name: str, *expected: str) -> None:
    """Waits until a workload has just these pods. A single mode stands for all replicas."""
    wanted = sorted(expected * replicas(name) if len(expected) == 1 else expected)
    try:
        until(f"pods of {name} with {wanted}", lambda: modes(name) == wanted, PAUSE)
    except TimeoutError as error:
        error.add_note(f"They have {modes(name)}.")
        raise


def source_of(pod: Json) -> str:
    """Returns the name of the ConfigMap that a pod reads."""
    return str(pod["spec"]["containers"][0]["envFrom"][0]["configMapRef"]["name"])


def password_of(pod: Json) -> str:
    """Returns the password that a pod reads."""
    (login,) = (one for one in pod["spec"]["volumes"] if one["name"] == "login")
    secret = get(f"secret/{login['secret']['secretName']}")
    return base64.b64decode(secret["data"]["password"]).decode()


class Kubelet:
    """Reports each new pod as ready or as crashing, by its image and its sources."""

    def __init__(self, programs: Programs) -> None:
        # The workload and the mode of each pod that was started.
        self.started: list[tuple[str, str]] = []
        # The names of pods that are not started.
        self.pending: set[str] = set()
        # A raw watch has one event on each line.
        path = f"/api/v1/namespaces/{NAMESPACE}/pods?watch=true"
        command = ["setpriv", "--pdeathsig=KILL", os.environ["KUBECTL"], "get", f"--raw={path}"]
        self.watch = programs.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE))
        thread = threading.Thread(target=self.run)
        thread.start()
        programs.callback(thread.join)
        programs.callback(self.watch.kill)

    def run(self) -> None:
        """Starts the pods that appear, until the watch ends."""
        for event in map(json.loads, self.watch.stdout or []):
            pod = event["object"]
            is_new = event["type"] == "ADDED" and pod["status"]["phase"] == "Pending"
            if is_new and pod["metadata"]["name"] not in self.pending:
                self.start(pod)

    def start(self, pod: Json) -> None:
        """Writes the status of a new pod."""
        mode = get(f"configmap/{source_of(pod)}")["data"]["MODE"]
        self.started.append((pod["metadata"]["labels"]["app"], mode))
        # An image with the name of a mode has its effect.
        image = pod["spec"]["containers"][0]["image"]
        now, works = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}", BAD not in (mode, image)
        if pod["metadata"]["labels"]["app"] == "joint":
            works = (mode == PAIRED) == (password_of(pod) == PAIRED)
        container: Json = {"name": "app", "image": image, "imageID": "", "ready": works}
        if works:
            container |= {"restartCount": 0, "state": {"running": {"startedAt": now}}}
        else:
            container |= {
                "restartCount": 1,
                "state": {"waiting": {"reason": "CrashLoopBackOff"}},
                "lastState": {"terminated": {"exitCode": 1, "startedAt": now, "finishedAt": now}},
            }
        serves = works and not pod["spec"].get("readinessGates")
        conditions = [
            {"type": name, "status": str(is_so), "lastTransitionTime": now}
            for name, is_so in (("Ready", serves), ("ContainersReady", works))
        ]
        status = {"phase": "Running", "conditions": conditions, "containerStatuses": [container]}
        status["podIP"] = ADDRESSES[ERRORS in (mode, image)]
        # With the uid, the patch cannot reach a successor of the same name.
        patch = json.dumps({"metadata": {"uid": pod["metadata"]["uid"]}, "status": status})
        name = pod["metadata"]["name"]
        try:
            kubectl("patch", "pod", name, "--subresource=status", "--type=merge", "--patch", patch)
        except subprocess.CalledProcessError:
            if any(
                one["metadata"]["uid"] == pod["metadata"]["uid"] for one in get("pods")["items"]
            ):
                raise


def output(*command: str | Path) -> str:
    """Returns the output of a command that must succeed."""
    return subprocess.check_output(command, text=True).strip()


def install() -> None:
    """Installs this checkout's chart, whose webhooks lead to this machine, and adds a node."""
    release = ["quorate", str(ROOT / "charts/quorate"), "--namespace", SYSTEM, "--create-namespace"]
    output(output(ROOT / "hack/helm.sh"), "install", *release, "--set=protection.enabled=true")
    kubectl("wait", "crd", "--all", "--for=condition=Established", "--timeout=2m")
    service = json.dumps({"spec": {"type": "ExternalName", "externalName": own_address()}})
    kubectl("patch", "service/quorate-webhook", "--namespace", SYSTEM, "--patch", service)
    node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": NODE}}
    kubectl("create", "--filename=-", stdin=json.dumps(node))
    kubectl("create", "serviceaccount", "default")


def start_operator(programs: Programs) -> None:
    """Starts the operator with the chart's arguments and rights, and waits until it is called."""
    template = get("deployment/quorate-operator", SYSTEM)["spec"]["template"]
    container = template["spec"]["containers"][0]
    replaced = ("--leader-elect", "--listen", "--webhook-listen", "--allowed-destinations")
    arguments = [one for one in container["args"] if not one.startswith(replaced)]
    arguments.append(f"--webhook-listen={own_address()}:{container['ports'][1]['containerPort']}")
    arguments.append(f"--allowed-destinations={','.join(ADDRESSES)}")
    kubeconfig = json.loads(kubectl("config", "view", "--flatten", "--output=json"))
    account = template["spec"]["serviceAccountName"]
    kubeconfig["users"][0]["user"]["as"] = f"system:serviceaccount:{SYSTEM}:{account}"
    file = programs.folder / "kubeconfig"
    file.write_text(json.dumps(kubeconfig))
    programs.start_operator(*arguments, kubeconfig=file)
    probe = manifest("unchanged")[-1]
    probe["metadata"]["name"] = "probe"
    dry_run = ["create", "--dry-run=server", "--output=json", "--filename=-"]
    text = json.dumps(probe)
    until("the webhook", lambda: "quorate.io/stamp" in kubectl(*dry_run, stdin=text), PAUSE)


@contextmanager
def running(programs: Programs) -> Iterator[Kubelet]:
    """Starts the operator, and then what creates pods. Shows the state if the block fails."""
    try:
        start_operator(programs)
        kubelet = Kubelet(programs)
        manager = Path(output(ROOT / "tests/cluster/build.sh", "node")) / "kube-controller-manager"
        options = [f"--kubeconfig={os.environ['KUBECONFIG']}", f"--controllers={CONTROLLERS}"]
        programs.start("kcm", str(manager), *options, "--leader-elect=false", "--secure-port=0")
        yield kubelet
    except BaseException:
        log = (programs.folder / "operator.log").read_text()
        print(log, kubectl("get", f"{KINDS},pods,dcfg", "--output=wide"), file=sys.stderr)
        raise
