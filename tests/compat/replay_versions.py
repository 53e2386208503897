"""`replay_versions.py BUILD FILE AGE`: as replay_workloads.py, for record_versions.py."""

import json
import sys
from datetime import timedelta
from pathlib import Path

from cluster import Programs, expect, kubectl
from record_versions import change_one_member
from replay_workloads import load, prepared, restarts
from workloads import reference, running, until_modes, until_phase


def main(build: Path, file: Path, age: timedelta) -> None:
    """Replays, and prints that there are no facts."""
    objects, _ = load(prepared(file), age)
    kubectl("create", "rolebinding", "force", "--clusterrole=quorate-approver", "--user=approver")
    with Programs(build) as programs, running(programs) as kubelet:
        kubectl("rollout", "undo", reference("released"))
        until_modes("released", "one")
        kubectl("delete", "pod", "hurt-1")
        until_modes("hurt", "one")
        change_one_member("hurt", "corrected")
        until_modes("hurt", "one", "corrected")
        # The operator has had a settle time by now.
        until_phase(["calm"], "Published", 1)
        restarted = {finding.split()[0] for finding in restarts(objects, kubelet)}
        expect("the restarted workloads", restarted, {"released", "hurt"})
        for command in ("force-promote", "abort"):
            annotation = f"quorate.io/{command}=9"
            kubectl("annotate", "dcfg/deployment-released", annotation, "--as=approver")
    print(json.dumps({}))


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]), timedelta(seconds=int(sys.argv[3])))
