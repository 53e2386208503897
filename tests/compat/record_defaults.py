"""The part of record.py that works on defaults.yaml."""

import json
from pathlib import Path

from cluster import Programs, expect, get, kubectl, until
from facts import Json
from record_features import until_applied, until_file, until_status
from record_sharing import set_value

OBJECTS = Path(__file__).with_name("defaults.yaml")
PODS = ("e", "f")
# Those that these pods read.
CONFIGS = ("shortest", "approval", "undone", "null-kept", "null-dropped")
DEFAULT_ATTEMPTS = 5


def with_a_null(name: str) -> str:
    """Returns a config whose inline layer deletes a value, and that has a password to rotate."""
    layers = [
        {"name": "base", "inline": {"color": "red", "debug": True}},
        {"name": "own", "inline": {"debug": None}},
        {"name": "login", "secretRef": {"name": "nulls"}},
    ]
    spec = {"layers": layers, "files": [{"path": "app.yaml"}]}
    head = {"apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig"}
    return json.dumps(head | {"metadata": {"name": name}, "spec": spec})


def write_nulls() -> None:
    """Stores one null, and one that `kubectl apply` keeps only in its annotation."""
    kubectl("create", "secret", "generic", "nulls", "--from-literal=password=made-up-1")
    kubectl("apply", "--server-side", "--filename=-", stdin=with_a_null("null-kept"))
    kubectl("apply", "--filename=-", stdin=with_a_null("null-dropped"))
    for name, stored in [("null-kept", {"debug": None}), ("null-dropped", {})]:
        expect(f"the layer of {name}", get(f"dcfg/{name}")["spec"]["layers"][1]["inline"], stored)


def until_colors(programs: Programs, config: str, *colors: str) -> None:
    """Waits until the two pods have these values, in any order."""
    files = [programs.folder / pod / config / "app.yaml" for pod in PODS]
    expected = sorted(f"color: {color}\n" for color in colors)

    def found() -> list[str]:
        return sorted(file.read_text() for file in files if file.exists())

    until(f"{colors} in the files of {config}", lambda: found() == expected)


def until_nulls(programs: Programs, password: str) -> None:
    """Waits for the files of the configs with a null, of which only the stored one deletes."""
    for config, debug in [("null-kept", ""), ("null-dropped", "debug: true\n")]:
        text = f"color: red\n{debug}password: {password}\n"
        until_file(programs, f"{config}/app.yaml", text, PODS[0])


def start_sidecars(programs: Programs) -> None:
    """Starts the sidecars of both pods."""
    for pod in PODS:
        programs.start_sidecar(pod, ",".join(CONFIGS))


def change(programs: Programs) -> None:
    """Leaves a published change, one that awaits approval, and one that was undone."""
    write_nulls()
    start_sidecars(programs)
    until_nulls(programs, "made-up-1")
    for config in ("approval", "undone"):
        until_applied(config, 1, pods=2)
    until_colors(programs, "shortest", "red", "red")
    for config in ("shortest", "approval", "undone"):
        set_value(f"configmap/{config}", "color", "green")
    until_colors(programs, "shortest", "green", "green")
    until_status("shortest", revision=2)
    until_colors(programs, "approval", "red", "green")
    until_status("approval", phase="Paused")
    until_applied("undone", 2, pods=2)
    programs.plugin("undo undone")
    until_colors(programs, "undone", "red", "red")
    until_applied("undone", 3, pods=2)


def fail_once(programs: Programs) -> Json:
    """Receives the message of `usual`, and releases it without a delay."""
    message = programs.plugin("queue receive usual")
    programs.plugin(f"queue release usual {message['id']} {message['receipt']} --delay=0s")
    return message


def use_up_attempts(programs: Programs) -> None:
    """Leaves a message that has one of the default attempts left."""
    programs.plugin("queue send usual failing --name=failing")
    for _ in range(DEFAULT_ATTEMPTS - 1):
        fail_once(programs)
