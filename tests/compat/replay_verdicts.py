"""`replay_verdicts.py BUILD FILE AGE`: as replay_workloads.py, for record_verdicts.py."""

import json
import sys
from datetime import timedelta
from pathlib import Path

import replay_trials
from cluster import Programs, expect, get, kubectl, until
from facts import Json
from record_verdicts import (
    HALTED,
    SPECS,
    STORED_ADDRESSES,
    answer_gates,
    lowered,
    stopped,
    with_addresses,
)
from replay_workloads import keep_the_histories, load, read, restarts
from workloads import (
    ADDRESSES,
    ERRORS,
    JUDGED,
    PAUSE,
    Kubelet,
    reference,
    replicas,
    running,
    set_mode,
    until_modes,
    until_phase,
)

READS = tuple(
    f"{command} {reference(name)}" for command in ("status", "history") for name in JUDGED
)
DEFAULT_STRATEGY = {"maxSurge": "25%", "maxUnavailable": "25%"}


def keep_the_verdicts(before: dict[str, Json], kubelet: Kubelet) -> None:
    """Halts and the held source stand, while a new change passes and a stored retry fails."""
    set_mode("gated", "three")
    until_phase(["gated"], "Published", 3)
    until_modes("gated", "three")
    until_phase(["retried"], "RolledBack", 5)
    restarted = {finding.split()[0] for finding in restarts(before, kubelet)}
    expect("the restarted workloads", restarted & {*JUDGED}, {"gated", "retried"})
    expect("the stopped workloads", stopped(), {*HALTED, "held"})


def replace_pods() -> None:
    """The successor of a pod that failed its gate gets no traffic, and no pod a held source."""
    kubectl("delete", "pods", "--selector=quorate.io/halted")
    until("the successor", lambda: get("pods", selector="quorate.io/halted")["items"], PAUSE)
    kubectl("delete", "pods", "--selector=app=held")
    until_modes("held", "one")
    until_modes("closed", *["one"] * replicas("closed"), "not ready")


def expect_strategies(before: dict[str, Json], *, restored: bool) -> None:
    """The strategies that the release has lowered are as stored, or as in their manifests."""
    for old in before.values():
        if old["kind"] != "Deployment" or not lowered(old):
            continue
        name = old["metadata"]["name"]
        own = DEFAULT_STRATEGY | SPECS[name].get("strategy", {}).get("rollingUpdate", {})
        stored, found = (
            (one["spec"]["strategy"]["rollingUpdate"], lowered(one))
            for one in (old, get(reference(name)))
        )
        expect(f"the strategy of {name}", found, (own, "") if restored else stored)


def change_all() -> None:
    """Corrections arrive, and the stored gate takes a bad change back."""
    for name in HALTED:
        kubectl("set", "image", reference(name), "app=corrected")
    set_mode("held", "two")
    set_mode("gated", ERRORS)
    for name in HALTED:
        kubectl("rollout", "status", reference(name), "--timeout=2m")
        until_modes(name, "one")
    until_modes("held", "two")
    until_phase(["gated"], "RolledBack", 5)
    until_modes("gated", "three")
    expect("the stopped workloads", stopped(), set())


def prepared(file: Path) -> str:
    """Returns a recording whose pods have the addresses of this process."""
    return with_addresses(file.read_text(), STORED_ADDRESSES, ADDRESSES)


def main(build: Path, file: Path, age: timedelta) -> None:
    """Replays, and prints the facts."""
    objects, shift = load(prepared(file), age)
    with Programs(build) as programs:
        found = read(programs, shift, READS + replay_trials.reads(objects))
        answer_gates(programs)
        with running(programs) as kubelet:
            keep_the_verdicts(objects, kubelet)
            if has_trials := replay_trials.are_among(objects):
                replay_trials.keep_the_trials(objects, kubelet)
                replay_trials.release(programs)
            replace_pods()
            expect_strategies(objects, restored=False)
            change_all()
            expect_strategies(objects, restored=True)
            if has_trials:
                replay_trials.finish()
            keep_the_histories(objects)
    print(json.dumps(found))


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]), timedelta(seconds=int(sys.argv[3])))
