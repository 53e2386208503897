"""`record_oldest.py BUILD`: records the oldest release, which is older than record.py.

BUILD is the output of hack/oldest.sh. Run it by `with-cluster`, like record.py.
"""

import json
import subprocess
import sys
from pathlib import Path

import facts
from cluster import Programs, get, kubectl, until
from compat import OLDEST, RELEASES, ROOT
from record import KEYS, hold_a_lock, install, start, stored
from replay_oldest import OBJECTS


def propose(name: str, version: int) -> None:
    """Changes a config's source, and waits until its canary bakes."""
    until("two reports", lambda: get(f"dcfg/{name}")["status"]["pods"]["applied"] == 2)
    patch = {"data": {"values.yaml": f"{{version: {version}, area: shop}}"}}
    kubectl("patch", f"configmap/{name}", "--patch", json.dumps(patch))
    until("the bake", lambda: "bakingSince" in get(f"dcfg/{name}")["status"].get("candidate", {}))


def roll_out(programs: Programs) -> None:
    """Leaves an aborted config, and one with a history and a canary."""
    for name, version, command in [("aborted", 2, "abort"), ("web", 2, "promote")]:
        propose(name, version)
        programs.plugin(f"{command} {name}")
    programs.until_pods_have(2, 2)
    until("revision 2", lambda: get("dcfg/web")["status"]["revision"] == 2)
    until("the rollback", lambda: get("dcfg/aborted")["status"]["phase"] == "RolledBack")
    propose("web", 3)


def coordinate(programs: Programs) -> None:
    """Leaves counters with keys, a dead, a redriven and a new message, and a lock with waiters."""
    for key in range(KEYS):
        programs.api("counters/orders/add", {"by": 1}, f"order-{key}")
    programs.plugin("counter add global 41 --key=first")
    for name in ("dead", "redriven", "new"):
        programs.api("queues/jobs/messages", {"name": name, "payload": name})
    for _ in range(2):
        message = programs.plugin("queue receive jobs")
        programs.plugin(f"queue release jobs {message['item']} {message['receipt']}")
    programs.plugin("queue redrive jobs jobs.redriven")
    hold_a_lock(programs)


def main(build: Path) -> None:
    """Records the objects."""
    with Programs(build) as programs:
        archive = subprocess.check_output(["git", "archive", OLDEST, "crds"], cwd=ROOT)
        subprocess.run(["tar", "-x", "-C", programs.folder], input=archive, check=True)
        install(programs.folder / "crds")
        start(programs, OBJECTS)
        roll_out(programs)
        coordinate(programs)
    facts.write(RELEASES / OLDEST / "stored.json", stored())


if __name__ == "__main__":
    main(Path(sys.argv[1]))
