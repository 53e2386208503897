"""`record_workloads.py BUILD FILE`: as record.py, for protected workloads."""

import json
import sys
from pathlib import Path

import facts
from cluster import Programs, kubectl
from facts import Json
from record import stored
from workloads import (
    BAD,
    BAKING,
    REJECTED,
    RESTING,
    WORKLOADS,
    install,
    manifest,
    running,
    set_mode,
    until_modes,
    until_phase,
)

BUILT_IN = (
    *("configmaps", "secrets", "pods"),
    *("deployments", "replicasets", "statefulsets", "daemonsets", "controllerrevisions"),
)


def stored_workloads() -> dict[str, Json]:
    """Returns the objects. The operator reads from their managers who has set a field."""
    return stored(BUILT_IN, "--show-managed-fields")


def change() -> None:
    """Leaves changes that have passed, that were taken back, and that still bake."""
    until_phase(WORKLOADS, "Published", 1)
    for name in WORKLOADS:
        until_modes(name, "one")
    for name in RESTING:
        set_mode(name, "two")
    for name in REJECTED:
        set_mode(name, BAD)
    until_phase(REJECTED, "RolledBack", 3)
    until_phase(RESTING, "Published", 2)
    for name in RESTING | REJECTED:
        until_modes(name, "two" if name in RESTING else "one")
    for name in BAKING:
        set_mode(name, "two")
    # The Deployment waits with its canary, while the StatefulSet replaces all pods.
    until_modes("baking-web", "one", "one", "two")
    until_modes("baking-db", "two")
    until_phase(BAKING, "Progressing", 2)


def main(build: Path, file: Path) -> None:
    """Records the objects."""
    install()
    with Programs(build) as programs, running(programs):
        objects = [one for name in WORKLOADS for one in manifest(name)]
        kubectl("apply", "--filename=-", stdin="\n".join(map(json.dumps, objects)))
        change()
    facts.write(file, stored_workloads())


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:]))
