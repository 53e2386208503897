"""The part of replay.py that continues from the objects of record_defaults.py."""

import json

from cluster import NAMESPACE, Programs, expect, get, kubectl
from facts import Json
from record_defaults import (
    CONFIGS,
    FAILURES,
    fail_once,
    start_sidecars,
    until_colors,
    until_null,
)
from record_features import status, until_applied, until_status
from record_sharing import set_value

# These commands only read, so they must show the values that the release showed.
READS = (
    *(f"status {config}" for config in CONFIGS),
    "history shortest",
    "history undone",
    "history approval",
    "explain null-kept",
    "queue peek usual",
)


def are_among(objects: dict[str, Json]) -> bool:
    """Whether the release was recorded with defaults.yaml."""
    return f"/registry/quorate.io/distributedconfigs/{NAMESPACE}/shortest" in objects


def dropped_nulls(objects: dict[str, Json]) -> tuple[str, ...]:
    """Returns the config whose null `kubectl apply` has dropped, which only a42cdbb0 accepted."""
    key = f"/registry/quorate.io/distributedconfigs/{NAMESPACE}/null-dropped"
    return ("null-dropped",) if key in objects else ()


def reads(objects: dict[str, Json]) -> tuple[str, ...]:
    """Returns READS, and those for the configs that only this recording has."""
    configs = dropped_nulls(objects)
    return READS + tuple(f"{verb} {name}" for verb in ("status", "explain") for name in configs)


def keep_immediate() -> None:
    """Follows the upgrade step for configs without rules, except for the shortest one."""
    for config in get("dcfg")["items"]:
        name = config["metadata"]["name"]
        if "rollout" not in config["spec"] and name != "shortest":
            patch = '{"spec": {"rollout": {"strategy": "Immediate"}}}'
            kubectl("patch", f"dcfg/{name}", "--type=merge", f"--patch={patch}")


def change_the_shortest(programs: Programs) -> None:
    """The next change has a canary. It is revision 3, so the upgrade has published nothing."""
    until_colors(programs, "shortest", "green", "green")
    until_applied("shortest", 2, pods=2)
    set_value("configmap/shortest", "color", "blue")
    until_colors(programs, "shortest", "blue", "green")
    until_status("shortest", phase="Progressing")
    programs.plugin("promote shortest")
    until_colors(programs, "shortest", "blue", "blue")
    until_status("shortest", revision=3)


def approve(programs: Programs, objects: dict[str, Json]) -> None:
    """The same candidate still waits at its pause, and goes on when it is approved."""
    until_colors(programs, "approval", "red", "green")
    stored = objects[f"/registry/quorate.io/distributedconfigs/{NAMESPACE}/approval"]["status"]
    now = status("approval")
    expect("the phase at the pause", now["phase"], "Paused")
    for key in ("uid", "revision", "step"):
        expect(f"the candidate's {key}", now["candidate"][key], stored["candidate"][key])
    programs.plugin("resume approval")
    until_colors(programs, "approval", "green", "green")
    until_applied("approval", 2, pods=2)


def unpin(programs: Programs) -> None:
    """The stored pin keeps the undone change out until it is removed."""
    until_colors(programs, "undone", "red", "red")
    until_applied("undone", 3, pods=2)
    programs.plugin("unpin undone")
    until_colors(programs, "undone", "green", "green")
    until_applied("undone", 4, pods=2)


def retry_the_undone_edit(programs: Programs) -> None:
    """Without a pin, the undone edit stays out until `retry`, even if the spec is edited."""
    patch = {"spec": {"files": [{"path": "app.yaml"}, {"path": "app.json"}]}}
    kubectl("patch", "dcfg/undone", "--type=merge", "--patch", json.dumps(patch))
    generation = get("dcfg/undone")["metadata"]["generation"]
    until_status("undone", observedGeneration=generation, phase="RolledBack", revision=3)
    until_colors(programs, "undone", "red", "red")
    programs.plugin("retry undone")
    until_colors(programs, "undone", "green", "green")
    until_applied("undone", 4, pods=2)


def rotate_beside_the_nulls(programs: Programs, configs: tuple[str, ...]) -> None:
    """The configs keep their values, and get a new password."""
    for config in configs:
        until_null(programs, config, "made-up-1")
    set_value("secret/nulls", "password", "made-up-2")
    for config in configs:
        until_null(programs, config, "made-up-2")
        until_status(config, phase="Published", revision=2)


def spend_the_last_attempt(programs: Programs) -> None:
    """The queue keeps the number of attempts that was the default when it was created."""
    expect("the attempts of the message", fail_once(programs)["attempts"], FAILURES + 1)
    dead = programs.plugin("queue dead usual")["messages"]
    expect("the dead letters", [message["id"] for message in dead], ["usual.failing"])


def proceed(programs: Programs, objects: dict[str, Json]) -> None:
    """Continues with all of them, beside a running operator."""
    start_sidecars(programs, CONFIGS + dropped_nulls(objects))
    change_the_shortest(programs)
    approve(programs, objects)
    if "pin" in get("dcfg/undone")["spec"]:
        unpin(programs)
    else:
        retry_the_undone_edit(programs)
    rotate_beside_the_nulls(programs, ("null-kept", *dropped_nulls(objects)))
    spend_the_last_attempt(programs)
