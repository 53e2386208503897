"""`replay_workloads.py BUILD FILE AGE`: as replay.py, for the objects of record_workloads.py.

They seem to have been left AGE seconds ago. Prints the facts of the plugin's output, as JSON.
"""

import json
import re
import sys
from datetime import UTC, datetime, timedelta
from pathlib import Path

import histories
import outputs
from cluster import Programs, expect, get, kubectl, until
from facts import Facts, Json
from record_workloads import stored_workloads
from replay import TIME, expect_all_fields, moved, put
from workloads import (
    BAD,
    BAKING,
    CONTROLS,
    PAUSE,
    REJECTED,
    RESTING,
    UNCHANGED,
    WORKLOADS,
    Kubelet,
    install,
    modes,
    reference,
    running,
    set_mode,
    until_modes,
    until_phase,
)

RETRY = re.compile(rf"retryAt\W+{TIME.pattern}")
PLANNED = re.compile(rf"(retryAt|endsAt)\W+{TIME.pattern}")
# These commands only read, so they must show the values that the release showed.
READS = (
    *(f"status {reference(name)}" for name in RESTING | BAKING | REJECTED),
    "history deployment/rejected-web",
    "history statefulset/resting-db",
    "diff deployment/resting-web --from=1 --to=2",
)


def time_since(text: str) -> timedelta:
    """Returns the whole seconds since the last time in a text, other than a planned one."""
    now = datetime.now(UTC).replace(tzinfo=None, microsecond=0)
    return now - datetime.fromisoformat(max(TIME.findall(PLANNED.sub("", text))))


def read(programs: Programs, shift: timedelta, lines: tuple[str, ...] = READS) -> Facts:
    """Returns what the plugin shows, with the times of the recording."""
    found: Facts = {}
    for line, output in programs.read(lines).items():
        document = json.loads(moved(json.dumps(output), -shift))
        found |= outputs.of_json(f"output `{line}`", document, exact=True)
    return found


def restarts(before: dict[str, Json], kubelet: Kubelet) -> set[str]:
    """Returns what has happened to templates and pods since the objects were stored."""
    now = {one["metadata"]["uid"]: one for one in stored_workloads().values()}
    found = {f"{name} has started a pod with {mode}" for name, mode in kubelet.started}
    for old in before.values():
        metadata, new = old["metadata"], now.get(old["metadata"]["uid"])
        if old["kind"] in WORKLOADS.values():
            if not new or new["spec"]["template"] != old["spec"]["template"]:
                found.add(f"{metadata['name']} has another template")
        elif old["kind"] == "Pod" and not new:
            stamp = metadata["annotations"]["quorate.io/stamp"]
            found.add(f"{metadata['labels']['app']} has lost a pod with the stamp {stamp}")
    return found


def end_the_bakes(before: dict[str, Json], kubelet: Kubelet) -> None:
    """The changes that were baking pass, and nothing else happens, except to the controls."""
    until_phase(BAKING | RESTING | CONTROLS, "Published", 2)
    for name in BAKING | CONTROLS:
        until_modes(name, "two")
    until_phase(UNCHANGED, "Published", 1)
    until_phase(REJECTED, "RolledBack", 3)
    rollout = ["has started a pod with two", "has lost a pod with the stamp 0"]
    expected = {
        f"{name} {what}" for name in CONTROLS for what in [*rollout, "has another template"]
    }
    # Its rollout had begun: the canary stays, and the old pods are replaced.
    expected |= {f"baking-web {what}" for what in rollout}
    expect("the restarts", sorted(restarts(before, kubelet)), sorted(expected))


def keep_the_content(kubelet: Kubelet) -> None:
    """New pods get the stored copies, and a restart does not bring rejected content back."""
    kubectl("delete", "pods", f"--selector=app in ({','.join(RESTING | REJECTED)})")
    for name in RESTING | REJECTED:
        until_modes(name, "two" if name in RESTING else "one")
    for name in REJECTED:
        kubectl("rollout", "restart", reference(name))
    for name in REJECTED:
        kubectl("rollout", "status", reference(name), "--timeout=2m")
        until_modes(name, "one")
    expect("pods with rejected content", [one for one in kubelet.started if one[1] == BAD], [])


def change_the_sources() -> None:
    """A correction arrives, and a bad change goes back to what the release had seen to work."""
    for name in REJECTED:
        set_mode(name, "three")
    for name in RESTING | BAKING:
        set_mode(name, BAD)
    until_phase(RESTING | BAKING, "RolledBack", 4)
    for name in RESTING | BAKING:
        until_modes(name, "two")
    until("a canary with the correction", lambda: "three" in modes("rejected-web"), PAUSE)
    until_modes("rejected-db", "three")


def keep_the_histories(before: dict[str, Json]) -> None:
    """The accounts still list the stored changes, if the release had accounts."""
    expect("the lost changes", histories.lost(before.values(), get("dcfg")["items"]), [])


def prepared(file: Path) -> str:
    """Returns a recording whose retries are not due."""
    # A retry would come in the middle of these checks. replay_verdicts.py has one that is due.
    return RETRY.sub(lambda retry: moved(retry[0], timedelta(days=1)), file.read_text())


def load(
    text: str, age: timedelta, *, has_chart: bool = False
) -> tuple[dict[str, Json], timedelta]:
    """Stores a recording and installs the chart. Returns the objects, and how far times moved."""
    shift = time_since(text) - age
    objects = json.loads(moved(text, shift))
    put(objects)
    if not has_chart:
        install()
    expect_all_fields(objects, stored_workloads(), set())
    return objects, shift


def main(build: Path, file: Path, age: timedelta) -> None:
    """Replays, and prints the facts."""
    objects, shift = load(prepared(file), age)
    with Programs(build) as programs:
        found = read(programs, shift)
        # The negative control: to the operator, these have other content than their pods.
        for name in CONTROLS:
            set_mode(name, "two")
        with running(programs) as kubelet:
            end_the_bakes(objects, kubelet)
            keep_the_content(kubelet)
            change_the_sources()
            keep_the_histories(objects)
    print(json.dumps(found))


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]), timedelta(seconds=int(sys.argv[3])))
