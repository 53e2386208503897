"""The part of replay_verdicts.py that continues from the objects of record_trials.py."""

from cluster import NAMESPACE, Programs, expect, until
from facts import Json
from record_trials import WAITING, is_held, set_bake_time
from replay_workloads import restarts
from workloads import PAIRED, PAUSE, TRIED, Kubelet, reference, until_modes, until_phase


def are_among(objects: dict[str, Json]) -> bool:
    """Whether the release was recorded with record_trials.py."""
    return f"/registry/deployments/{NAMESPACE}/joint" in objects


def reads(objects: dict[str, Json]) -> tuple[str, ...]:
    """Returns the commands that must show the values that the release showed."""
    lines = (f"{command} {reference(name)}" for command in ("status", "history") for name in TRIED)
    return tuple(lines) if are_among(objects) else ()


def keep_the_trials(before: dict[str, Json], kubelet: Kubelet) -> None:
    """Only the StatefulSet goes on by itself, and it keeps its new member."""
    until_phase(["members"], "Published", 2)
    until_modes("members", "two")
    until_phase(["first"], "Progressing", 2)
    until_phase(["joint"], "Progressing", 6)
    until("the held file", is_held, PAUSE)
    found = {finding for finding in restarts(before, kubelet) if finding.split()[0] in TRIED}
    rollout = {"members has started a pod with two", "members has lost a pod with the stamp 0"}
    expect("the restarts beside the trials", found, rollout)


def release(programs: Programs) -> None:
    """Shortens the bake times, and allows the held file."""
    set_bake_time("10s")
    programs.plugin(f"allow {reference('accident')}")


def finish() -> None:
    """Each change reaches all pods. A further revision would mean that a trial was lost."""
    for name in (*WAITING, "follower", "accident"):
        until_phase([name], "Published", 6 if name == "joint" else 2)
        until_modes(name, PAIRED if name == "joint" else "two")
