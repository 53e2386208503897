"""`replay_oldest.py BUILD CRDS FILE`: replay.py for the objects of the oldest release."""

import json
import os
import subprocess
import sys
from pathlib import Path

from cluster import Programs, expect, get, kubectl, until
from facts import Json
from replay import Replay, load

OBJECTS = Path(__file__).parent / "releases/178283b/objects.yaml"
# These commands only read, so they must show the values that the release showed.
READS = (
    "status web",
    "status aborted",
    "history web",
    "history aborted",
    "diff web",
    "lock show nightly",
    "queue peek jobs",
    "queue dead jobs",
    "clusterquorum members list world",
)


def expect_refusal(command: list[str | Path], reason: str) -> None:
    """Ends the run unless the command fails for this reason."""
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    if result.returncode == 0 or reason not in result.stderr:
        sys.exit(f"expected the refusal {reason!r}, but found {result}")


def status(name: str) -> Json:
    """Returns the status of a config."""
    return get(f"dcfg/{name}")["status"]


def migrate(programs: Programs) -> None:
    """A counter of a ClusterSet refuses operations until the ClusterSet is copied."""
    expect("the preview", programs.plugin("clusterquorum migrate")["state"], "Missing")
    add: list[str | Path] = [programs.build / "kubectl-quorate", "counter", "add", "global"]
    expect_refusal(add, "kubectl quorate clusterquorum migrate")
    for state in ("Created", "Exists"):
        expect("the copy", programs.plugin("clusterquorum migrate -A --apply")["state"], state)


def check_schemas() -> None:
    """The manifests are valid, and a field may get its current name, but not another meaning."""
    kubectl("create", "namespace", "again")
    kubectl("create", "--namespace=again", "--dry-run=server", "--filename", OBJECTS)

    def patch(name: str, change: Json, *options: str) -> list[str | Path]:
        text = json.dumps(change)
        return [os.environ["KUBECTL"], "patch", name, "--type=merge", "--patch", text, *options]

    renamed = {"clusterSet": None, "clusterQuorumRef": {"name": "world"}}
    for name, spec, reason in [
        ("dctr/global", {"clusterSet": None}, "cannot be added, changed or removed"),
        ("dctr/global", {"clusterSet": "other"}, "cannot be added, changed or removed"),
        ("dctr/global", renamed | {"max": 5}, "cannot be added, changed or removed"),
        ("dctr/orders", {"clusterSet": "world"}, "cannot be added, changed or removed"),
        ("dcfg/web", {"rollout": {"progressDeadline": "1h"}}, "set only progressDeadline"),
        ("dcfg/agreed", {"agreement": {"clusterSet": None}}, "clusterQuorumRef is required"),
    ]:
        expect_refusal(patch(name, {"spec": spec}), reason)
    forgiven = patch("qi/jobs.redriven", {"status": {"forgiven": 0}}, "--subresource=status")
    expect_refusal(forgiven, "changes only when a dead letter is redriven")
    subprocess.check_output(patch("dctr/global", {"spec": renamed}))


def continue_rollouts(programs: Programs) -> None:
    """The canary goes on baking, rejected content stays out, and nothing else is published."""
    before = status("web")["candidate"]
    programs.start_operator()
    # Each of these fields has a new name, so it is the current operator's.
    until("the canary", lambda: "total" in status("web").get("candidate", {}))
    until("the rollback", lambda: "refused" not in status("aborted"))
    until("the agreement", lambda: "clusterQuorum" in status("agreed").get("agreement", {}))
    after = status("web")["candidate"]
    for key in ("uid", "revision", "step", "since", "bakingSince", "accepted"):
        expect(f"the candidate's {key}", after.get(key), before[key])
    for name, phase in [("aborted", "RolledBack"), ("agreed", "Published")]:
        expect(f"config {name}", (status(name)["phase"], status(name)["revision"]), (phase, 1))

    programs.plugin("promote web")
    until("the publication", lambda: status("web")["phase"] == "Published")
    expect("the content", (status("web")["revision"], status("web")["hash"]), (3, before["hash"]))
    # As if the pods were recreated.
    kubectl("delete", "configreplicas", "--all")
    for pod in "ab":
        programs.start_sidecar(pod)
    programs.until_pods_have(3, 3)
    programs.plugin("rollback web --to=1")
    programs.until_pods_have(1, 1)

    # The control: only the content that was rejected is held back.
    patch = {"data": {"values.yaml": "{version: 3, area: shop}"}}
    kubectl("patch", "configmap/aborted", "--patch", json.dumps(patch))
    other = until("other content", lambda: status("aborted").get("candidate"))
    # These are the values of the canary, so its hash alone cannot have identified it.
    expect("the same form in both releases", other["hash"] == before["hash"], expected=False)


def coordinate(replay: Replay) -> None:
    """Continues with counters, queue and lock."""
    programs = replay.programs
    replay.count()
    expect("the register's key", programs.plugin("counter add global 41 --key=first")["value"], 41)
    # The queue allows one attempt, and those before a redrive do not count.
    for name in ("redriven", "new"):
        (message,) = programs.api("queues/jobs/receive", {})["messages"]
        expect("the message", (message["id"], message["attempts"]), (f"jobs.{name}", 1))
    replay.pass_the_lock_on()


def main(build: Path, crds: Path, file: Path) -> None:
    """Replays, and prints the facts."""
    load(json.loads(file.read_text()), crds)
    with Programs(build) as programs:
        replay = Replay(programs)
        migrate(programs)
        for line in READS:
            replay.plugin(line, exact=True)
        check_schemas()
        continue_rollouts(programs)
        coordinate(replay)
        print(json.dumps(replay.facts))


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:]))
