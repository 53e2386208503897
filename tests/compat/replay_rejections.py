"""The part of replay.py that continues from the objects of record_rejections.py."""

import subprocess
from pathlib import Path

from cluster import NAMESPACE, Programs, expect, until
from facts import Json
from record_features import status, until_status
from record_rejections import (
    CONFIGS,
    READERS,
    colors,
    pods_of,
    reason,
    set_ready,
    start_sidecars,
    until_colors,
    until_trial,
)
from workloads import ROOT

# These commands only read, so they must show the values that the release showed.
READS = (
    *(f"status {config}" for config in CONFIGS),
    *(f"history {config}" for config in ("blamed", "retried", "excused")),
)
# The revision that one pod of each of these configs was trying.
ON_TRIAL = {"retried": 3, "excused": 3} | dict.fromkeys(READERS, 2)
# The exit code of hack/skew.sh in a clone without history.
LACKS_COMMIT = 77

type Files = dict[str, dict[str, str]]


def are_among(objects: dict[str, Json]) -> bool:
    """Whether the release was recorded with rejections.yaml."""
    return f"/registry/quorate.io/distributedconfigs/{NAMESPACE}/excused" in objects


def last_release() -> Path | None:
    """Returns the folder with the programs of the last release, if this clone can build them."""
    built = subprocess.run([ROOT / "hack/skew.sh"], stdout=subprocess.PIPE, text=True, check=False)
    if built.returncode == LACKS_COMMIT:
        return None
    built.check_returncode()
    return Path(built.stdout.splitlines()[-1])


def open_the_files(programs: Programs) -> Files:
    """Returns the files that the pods get from the stored objects, before the operator starts.

    Their sidecars are those of the last release, because an upgrade restarts no pod.
    """
    start_sidecars(programs, last_release())
    for config in CONFIGS:
        until_colors(programs, config, "red", "green" if config in ON_TRIAL else "red")
    return {config: colors(programs, config) for config in CONFIGS}


def end_the_outage(programs: Programs) -> None:
    """The edit has stayed away from the pods that were down, which now recover."""
    expect("the phase in the outage", status("withdrawn")["phase"], "RolledBack")
    until_colors(programs, "withdrawn", "red", "red")
    set_ready(*pods_of("withdrawn"), ready=True)


def keep_the_files(programs: Programs, before: Files) -> None:
    """In the time that the withdrawn edit needs to return, no other pod's files change."""
    until_trial(programs, "withdrawn", revision=3)
    for config in set(CONFIGS) - {"withdrawn"}:
        expect(f"the files of {config}", colors(programs, config), before[config])
    blamed = status("blamed")
    expect("the failed edit", (blamed["phase"], blamed.get("candidate")), ("RolledBack", None))
    until("the hold", lambda: reason("denied", "Ready") == "TransitionDenied")


def proceed(programs: Programs, before: Files) -> None:
    """Each edit arrives. A further revision would be a try that nobody had asked for."""
    keep_the_files(programs, before)
    programs.plugin("retry blamed")
    programs.plugin("allow denied")
    trials = ON_TRIAL | {"withdrawn": 3, "blamed": 3}
    for config, revision in trials.items():
        until_trial(programs, config, revision)
        programs.plugin(f"promote {config}")
    for config, revision in (trials | {"denied": 2}).items():
        until_colors(programs, config, "green", "green")
        until_status(config, phase="Published", revision=revision)
