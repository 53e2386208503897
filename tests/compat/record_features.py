"""The part of record.py that works on features.yaml."""

import json
from pathlib import Path

from cluster import Programs, get, kubectl, until
from facts import Json

OBJECTS = Path(__file__).with_name("features.yaml")
# Those that pod `c` reads.
CONFIGS = "shop,copied,large,gated,baking"


def status(config: str) -> Json:
    """Returns the status of a config."""
    return get(f"dcfg/{config}").get("status", {})


def until_status(config: str, **fields: Json) -> None:
    """Waits until the status of a config has these fields."""
    until(f"{fields} in {config}", lambda: fields.items() <= status(config).items())


def until_file(programs: Programs, path: str, text: str, pod: str = "c") -> None:
    """Waits until a pod has this file."""
    file = programs.folder / pod / path
    until(f"{text[:40]!r} in {path}", lambda: file.exists() and file.read_text() == text)


def until_restarts(*states: str) -> None:
    """Waits until the two Deployments have these states."""

    def found() -> tuple[str, ...]:
        return tuple(restart["state"] for restart in status("shop").get("restarts", []))

    until(f"the restarts {states}", lambda: found() == states)


def make_available(deployment: str) -> None:
    """Does the work of the Deployment controller, which this control plane lacks."""
    counts = ("replicas", "updatedReplicas", "readyReplicas", "availableReplicas")
    generation = get(f"deployment/{deployment}")["metadata"]["generation"]
    patch = json.dumps({"status": dict.fromkeys(counts, 1) | {"observedGeneration": generation}})
    kubectl("patch", f"deployment/{deployment}", "--subresource=status", "--patch", patch)


def set_password(password: str) -> None:
    """Changes the Secret that `shop` and `copied` read."""
    kubectl("patch", "secret/login", "--patch", json.dumps({"stringData": {"password": password}}))


def set_page(text: str) -> None:
    """Changes the ConfigMap that `copied`, `large`, `gated` and `baking` read."""
    kubectl("patch", "configmap/site", "--patch", json.dumps({"data": {"index.html": text}}))


def until_applied(config: str, revision: int, pods: int = 1) -> None:
    """Waits until the status says that so many pods have this revision."""

    def is_applied() -> bool:
        found = status(config)
        return (found.get("revision"), found.get("pods", {}).get("applied")) == (revision, pods)

    until(f"revision {revision} of {config} in the pods", is_applied)


def roll_out(programs: Programs) -> None:
    """Leaves a restart in progress, a gated canary, a baking revision, and compressed files."""
    programs.start_sidecar("c", CONFIGS)
    for config in CONFIGS.split(","):
        until_applied(config, 1)
    for deployment in ("first", "second"):
        make_available(deployment)
    until_restarts("Unchanged", "Unchanged")
    set_password("made-up-2")
    until_applied("copied", 2)
    set_page("two")
    for config, revision in {"shop": 2, "copied": 3, "large": 2, "baking": 2}.items():
        until_applied(config, revision)
    until_restarts("Restarting", "Pending")
    until_status("gated", phase="Paused")
    until("the bake time", lambda: status("baking").get("bakingSince"))


def delay(programs: Programs) -> None:
    """Leaves messages that wait after a release and after a send, and one with a short delay."""
    programs.plugin("queue send later released --name=released")
    message = programs.plugin("queue receive later")
    programs.plugin(f"queue release later {message['id']} {message['receipt']}")
    programs.plugin("queue send later distant --name=distant --delay=168h")
    programs.plugin("queue send later due --name=due --delay=1s")
