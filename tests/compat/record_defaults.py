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
CONFIGS = ("shortest", "approval", "undone", "null-kept")
# How often the message of `usual` has failed.
FAILURES = 4


def write_a_null() -> None:
    """Stores a config whose inline layer deletes a value, and that has a password to rotate."""
    layers = [
        {"name": "base", "inline": {"color": "red", "debug": True}},
        {"name": "own", "inline": {"debug": None}},
        {"name": "login", "secretRef": {"name": "nulls"}},
    ]
    spec = {"layers": layers, "files": [{"path": "app.yaml"}], "rollout": {"strategy": "Immediate"}}
    head = {"apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig"}
    config = json.dumps(head | {"metadata": {"name": "null-kept"}, "spec": spec})
    kubectl("create", "secret", "generic", "nulls", "--from-literal=password=made-up-1")
    kubectl("apply", "--server-side", "--filename=-", stdin=config)
    expect("the stored layer", get("dcfg/null-kept")["spec"]["layers"][1], layers[1])


def until_colors(programs: Programs, config: str, *colors: str) -> None:
    """Waits until the two pods have these values, in any order."""
    files = [programs.folder / pod / config / "app.yaml" for pod in PODS]
    expected = sorted(f"color: {color}\n" for color in colors)

    def found() -> list[str]:
        return sorted(file.read_text() for file in files if file.exists())

    until(f"{colors} in the files of {config}", lambda: found() == expected)


def until_null(programs: Programs, config: str, password: str) -> None:
    """Waits for the file of a config with a null. One that was dropped deletes nothing."""
    debug = "debug: true\n" if config == "null-dropped" else ""
    text = f"color: red\n{debug}password: {password}\n"
    until_file(programs, f"{config}/app.yaml", text, PODS[0])


def start_sidecars(programs: Programs, configs: tuple[str, ...] = CONFIGS) -> None:
    """Starts the sidecars of both pods."""
    for pod in PODS:
        programs.start_sidecar(pod, ",".join(configs))


def change(programs: Programs) -> None:
    """Leaves a published change, one that awaits approval, and one that was undone."""
    write_a_null()
    start_sidecars(programs)
    until_null(programs, "null-kept", "made-up-1")
    for config in ("shortest", "approval", "undone"):
        until_applied(config, 1, pods=2)
    for config in ("shortest", "approval", "undone"):
        set_value(f"configmap/{config}", "color", "green")
    until_colors(programs, "shortest", "green", "red")
    until_status("shortest", phase="Progressing")
    programs.plugin("promote shortest")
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
    """Leaves a message that has one of the five immediate attempts left."""
    programs.plugin("queue send usual failing --name=failing")
    for _ in range(FAILURES):
        fail_once(programs)
