"""`record_versions.py BUILD FILE`: records workloads whose earlier versions keep their content.

Two of them replace no pod by themselves, and one has had a release of image and content together.
"""

import json
import sys
from pathlib import Path

import facts
from cluster import Programs, get, kubectl, until
from facts import Json
from record_workloads import stored_workloads
from workloads import (
    BAD,
    PAUSE,
    VERSIONED,
    install,
    manifest,
    reference,
    running,
    set_mode,
    until_modes,
    until_phase,
)


def objects_of(name: str) -> list[Json]:
    """Returns a workload that also mounts its ConfigMap, and its sources."""
    *sources, workload = manifest(name)
    pod = workload["spec"]["template"]["spec"]
    pod["volumes"].append({"name": "files", "configMap": {"name": name}})
    pod["containers"][0]["volumeMounts"].append({"name": "files", "mountPath": "/files"})
    if workload["kind"] == "StatefulSet":
        workload["spec"]["updateStrategy"] = {"type": "OnDelete"}
        # Later releases would leave the mounted sources live, and 6f9c403 ignores this.
        workload["metadata"]["annotations"]["quorate.io/copied"] = "all"
    return [*sources, workload]


def newest_version(name: str) -> str:
    """Returns the version that a StatefulSet makes its next pod from."""
    return str(get(reference(name))["status"]["updateRevision"])


def change_one_member(name: str, mode: str) -> None:
    """Changes the ConfigMap of a StatefulSet, and replaces its last pod as a person would."""
    before = newest_version(name)
    set_mode(name, mode)
    until("the new version", lambda: newest_version(name) != before, PAUSE)
    kubectl("delete", "pod", f"{name}-1")


def change() -> None:
    """Brings each workload into its state."""
    until_phase(VERSIONED, "Published", 1)
    set_mode("released", "two")
    kubectl("set", "image", reference("released"), "app=second")
    change_one_member("hurt", BAD)
    until_phase(["hurt"], "RolledBack", 3)
    until_phase(["released"], "Published", 2)
    until_modes("released", "two")
    kubectl("delete", "pod", "hurt-1")
    until_modes("hurt", "one")
    kubectl("annotate", "statefulsets", "--all", "quorate.io/copied-")


def main(build: Path, file: Path) -> None:
    """Records the objects."""
    install()
    with Programs(build) as programs, running(programs):
        objects = [one for name in VERSIONED for one in objects_of(name)]
        kubectl("apply", "--filename=-", stdin="\n".join(map(json.dumps, objects)))
        change()
    facts.write(file, stored_workloads())


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:]))
