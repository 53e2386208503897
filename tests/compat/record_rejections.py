"""The part of record.py that works on rejections.yaml.

blamed      has an edit that was rolled back, because its canary failed
withdrawn   has one that was rolled back in an outage, which goes on
retried     tries its edit again, because such an outage is over
excused     tries its edit again, because the pods failed with the old files too
…-reader    both try the same edit of one ConfigMap
denied      has an edit that a transition rule holds
"""

import json
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from pathlib import Path

from cluster import Programs, expect, kubectl, until
from facts import Json
from record_deploys import stored_state
from record_features import status, until_applied, until_status
from record_sharing import set_value

OBJECTS = Path(__file__).with_name("rejections.yaml")
STANDINGS = ("blamed", "withdrawn", "retried", "excused")
READERS = ("shop-reader", "blog-reader")
CONFIGS = (*STANDINGS, *READERS, "denied")


def pods_of(config: str) -> list[str]:
    """Returns the names of a config's pods."""
    return [f"{config}-1", f"{config}-2"]


def set_ready(*pods: str, ready: bool, is_new: bool = False) -> None:
    """Reports the readiness of pods whose containers keep running."""
    now = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"
    conditions = [
        {"type": name, "status": str(ready), "lastTransitionTime": now}
        for name in ("Ready", "ContainersReady")
    ]
    fields: Json = {"conditions": conditions}
    if is_new:
        container = {"name": "app", "image": "none", "imageID": "", "restartCount": 0}
        running = {"state": {"running": {"startedAt": now}}}
        fields |= {"phase": "Running", "containerStatuses": [container | running]}
    patch = [
        {"op": "add", "path": f"/status/{key}", "value": value}
        for key, value in (fields | {"containerStatuses/0/ready": ready}).items()
    ]
    kubectl("patch", "pod", *pods, "--subresource=status", "--type=json", "-p", json.dumps(patch))


def create_pods() -> None:
    """Creates the pods of all configs, and makes them ready."""
    pods = {pod: config for config in CONFIGS for pod in pods_of(config)}
    spec = {"containers": [{"name": "app", "image": "none"}]}
    head = {"apiVersion": "v1", "kind": "Pod", "spec": spec}
    objects = (
        head | {"metadata": {"name": pod, "labels": {"app": app}}} for pod, app in pods.items()
    )
    kubectl("create", "--filename=-", stdin="\n".join(map(json.dumps, objects)))
    set_ready(*pods, ready=True, is_new=True)


def start_sidecars(programs: Programs, build: Path | None = None) -> None:
    """Starts the sidecars of all pods."""
    for config in CONFIGS:
        for pod in pods_of(config):
            programs.start_sidecar(pod, config, build=build)


def colors(programs: Programs, config: str) -> dict[str, str]:
    """Returns the file of each of a config's pods that has one."""
    files = {pod: programs.folder / pod / config / "color" for pod in pods_of(config)}
    return {pod: file.read_text() for pod, file in files.items() if file.exists()}


def until_colors(programs: Programs, config: str, *expected: str) -> None:
    """Waits until a config's pods have these files, in any order."""
    until(
        f"{expected} in the files of {config}",
        lambda: sorted(colors(programs, config).values()) == sorted(expected),
    )


def until_trial(programs: Programs, config: str, revision: int) -> str:
    """Waits until one pod bakes the edit as this revision, and returns that pod."""

    def is_baking() -> bool:
        candidate = status(config).get("candidate", {})
        return candidate.get("revision") == revision and "bakingSince" in candidate

    until(f"revision {revision} of {config} to bake", is_baking)
    until_colors(programs, config, "green", "red")
    return next(pod for pod, color in colors(programs, config).items() if color == "green")


def reason(config: str, condition: str) -> str:
    """Returns the reason of a config's condition, or nothing without that condition."""
    reasons = {one["type"]: one["reason"] for one in status(config).get("conditions", [])}
    return str(reasons.get(condition, ""))


def reject(programs: Programs, config: str) -> None:
    """Lets the pods of one of the STANDINGS fail and recover, until its edit has that standing."""
    pods = pods_of(config)
    set_value(f"configmap/{config}", "color", "green")
    canary = until_trial(programs, config, revision=2)
    set_ready(*(pods if config in ("withdrawn", "retried") else [canary]), ready=False)
    until_status(config, phase="RolledBack")
    until_colors(programs, config, "red", "red")
    if config == "withdrawn":
        return
    set_ready(*(pods if config == "retried" else [canary]), ready=True)
    if config == "excused":
        until("the recovery", lambda: not reason(config, "PodsHealthy"))
        set_ready(*pods, ready=False)
        until("the return of the edit", lambda: "returned" in status(config))
        set_ready(*pods, ready=True)
    if config != "blamed":
        until_trial(programs, config, revision=3)


def change(programs: Programs) -> None:
    """Brings each config into its state."""
    create_pods()
    start_sidecars(programs)
    for config in CONFIGS:
        until_applied(config, 1, pods=2)
    for source in ("palette", "denied"):
        set_value(f"configmap/{source}", "color", "green")
    with ThreadPoolExecutor(len(STANDINGS)) as threads:
        for thread in [threads.submit(reject, programs, config) for config in STANDINGS]:
            thread.result()
    for config in READERS:
        until_trial(programs, config, revision=2)
    until("the hold", lambda: reason("denied", "Ready") == "TransitionDenied")


def expect_states(objects: dict[str, Json]) -> None:
    """Ends the run unless a recording has a rejection in each standing, and an undone edit."""
    standings = {config: config.capitalize() for config in STANDINGS} | {"aborted": "Final"}
    for config, standing in standings.items():
        found = [one["standing"] for one in stored_state(objects, config).get("rejected", [])]
        expect(f"the rejections of {config}", found, [standing])
    undone = stored_state(objects, "undone").get("undoneEdit", {})
    expect("the undone edit", [*undone.get("sources", [])], ["configmap/undone"])
