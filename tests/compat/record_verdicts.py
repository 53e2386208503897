"""`record_verdicts.py BUILD FILE`: as record_workloads.py, for halts, held sources and gates.

halted    has only annotations, and a release whose canary crashes
closed    has a release that failed its gate, so that its new pod gets no traffic
held      has a ConfigMap that breaks a rule
gated     has a change that passed its gate
retried   has a change that was taken back, and waits for its second try

The first two have so many replicas that their strategies are lowered. Those of e63575d have two.
The recording also has the workloads of record_trials.py.
"""

import json
import sys
from pathlib import Path

import facts
import histories
import record_trials
from cluster import Programs, expect, get, kubectl, until
from facts import Json
from gate import PORT, Application
from record_workloads import stored_workloads
from workloads import (
    ADDRESSES,
    BAD,
    ERRORS,
    JUDGED,
    PAUSE,
    TRIED,
    Kubelet,
    install,
    manifest,
    reference,
    running,
    set_mode,
    statuses,
    until_modes,
    until_phase,
)

# The halted releases, with their images.
HALTED = {"halted": BAD, "closed": ERRORS}
# Both defaults of the first are lowered. The second has a limit of its own, which must stay.
SPECS: dict[str, Json] = {
    "halted": {"replicas": 8},
    "closed": {"replicas": 5, "strategy": {"rollingUpdate": {"maxUnavailable": 0}}},
}
FORBIDDEN = "forbidden"
BAKE_TIME = "10s"
# These stand for ADDRESSES in the recording, since each process has its own.
STORED_ADDRESSES = ("127.0.0.101", "127.0.0.102")


def with_addresses(text: str, old: tuple[str, str], new: tuple[str, str]) -> str:
    """Replaces the addresses of pods, where they are whole values."""
    for before, after in zip(old, new, strict=True):
        text = text.replace(f'"{before}"', f'"{after}"')
    return text


def answer_gates(programs: Programs) -> None:
    """Starts the applications of all pods."""
    for address, status in zip(ADDRESSES, (200, 500), strict=True):
        Application(programs, address, status)


def objects_of(name: str) -> list[Json]:
    """Returns a workload with its sources, and its config if it has one of its own."""
    *sources, workload = manifest(name)
    # A halt waits for half of this, which has to outlast the age of a replay.
    workload["spec"]["progressDeadlineSeconds"] = 3600
    workload["spec"] |= SPECS.get(name, {})
    if name == "halted":
        annotations = {"quorate.io/protect": "releases", "quorate.io/bake-time": BAKE_TIME}
        workload["metadata"]["annotations"] = annotations
        return [*sources, workload]
    gate = {"name": "site", "http": {"port": PORT, "path": "/"}, "interval": "1s"}
    rule = {"path": f"configmap/{name}/MODE", "rules": [{"rule": f"self != '{FORBIDDEN}'"}]}
    spec = {
        "workload": {"kind": "Deployment", "name": name, "releases": True},
        "rollout": {"bakeTime": BAKE_TIME, "gates": [gate]},
        "validation": {"files": [rule]},
    }
    config = {"apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig", "spec": spec}
    return [*sources, config | {"metadata": {"name": name}}, workload]


def reason(status: Json, condition: str) -> str:
    """Returns the reason of a condition, or nothing without that condition."""
    reasons = {one["type"]: one["reason"] for one in status.get("conditions", [])}
    return str(reasons.get(condition, ""))


def lowered(workload: Json) -> str:
    """Returns what Quorate notes as lowered in a Deployment's strategy."""
    return str(workload["metadata"]["annotations"].get("quorate.io/lowered", ""))


def stopped() -> set[str]:
    """Returns the workloads with a held source, or with a halt that deploy tools see."""
    halted = {
        workload["metadata"]["name"]
        for workload in get("deployments")["items"]
        if workload["spec"].get("minReadySeconds")
        and reason(workload["status"], "Progressing") == "ProgressDeadlineExceeded"
        and reason(workload["status"], "quorate.io/Accepted") == "ReleaseFailed"
    }
    configs = statuses().items()
    return halted | {
        name for name, status in configs if reason(status, "Ready") == "ValidationFailed"
    }


def change(kubelet: Kubelet) -> None:
    """Brings each workload into its state."""
    until_phase(JUDGED, "Published", 1)
    for name in JUDGED:
        until_modes(name, "one")
    for name, image in HALTED.items():
        kubectl("set", "image", f"deployment/{name}", f"app={image}")
    set_mode("held", FORBIDDEN)
    set_mode("gated", "two")
    record_trials.begin()
    until_phase(["gated"], "Published", 2)
    until_modes("gated", "two")
    until("the verdicts", lambda: stopped() == {*HALTED, "held"}, PAUSE)
    until_modes("halted", *["one"] * 7, "not ready", "not ready")
    until_modes("closed", *["one"] * 5, "not ready")
    notes = [lowered(get(reference(name))) for name in HALTED]
    expect("the lowered fields", notes, ["maxSurge=1%,maxUnavailable=13%", "maxSurge=1%"])
    set_mode("retried", BAD)
    record_trials.stop_between_members(kubelet)
    until_phase(["retried"], "RolledBack", 3)
    until_modes("retried", "one")
    configs = (one for one in get("dcfg")["items"] if one["spec"]["workload"]["name"] in JUDGED)
    lengths = [len(one) for one in histories.of_objects(configs).values()]
    expect("the lengths of the histories", lengths, [2] * len(JUDGED))


def main(build: Path, file: Path) -> None:
    """Records the objects."""
    install()
    with Programs(build) as programs:
        answer_gates(programs)
        with running(programs) as kubelet:
            objects = [one for name in JUDGED for one in objects_of(name)]
            objects += [one for name in TRIED for one in record_trials.objects_of(name)]
            kubectl("apply", "--filename=-", stdin="\n".join(map(json.dumps, objects)))
            change(kubelet)
    text = with_addresses(json.dumps(stored_workloads()), ADDRESSES, STORED_ADDRESSES)
    record_trials.expect_states(json.loads(text))
    facts.write(file, json.loads(text))


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:]))
