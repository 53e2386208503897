"""The part of replay.py that continues from the objects of record_sharing.py."""

from cluster import NAMESPACE, Programs, expect
from facts import Json
from record_features import status, until_file, until_status
from record_sharing import CONFIGS, POD, set_bake_time, set_value, until_users

# These commands only read, so they must show the values that the release showed.
READS = (
    *(f"status {config}" for config in ["defaults", *CONFIGS.split(",")]),
    "history production",
    "history rotated",
    "explain production",
    "diff production --from=1 --to=2",
)


def are_among(objects: dict[str, Json]) -> bool:
    """Whether the release was recorded with sharing.yaml."""
    return f"/registry/quorate.io/distributedconfigs/{NAMESPACE}/staging" in objects


def finish_the_stage(programs: Programs) -> None:
    """Production keeps what has passed staging, until the next change passes."""
    set_value("configmap/defaults", "driver", "four")
    until_file(programs, "staging/driver", "four", POD)
    until_users(waiting=2)
    until_file(programs, "production/driver", "two", POD)
    set_bake_time("1s")
    until_file(programs, "production/driver", "four", POD)
    # A further revision would be the stored change, which had not passed.
    until_status("production", revision=3)
    until_users(updated=2)


def pass_the_held_edit(programs: Programs) -> None:
    """The stored inputs let a new password pass the edit, whose correction arrives too."""
    until_file(programs, "rotated/login", "small made-up-2", POD)
    set_value("secret/db", "password", "made-up-3")
    until_file(programs, "rotated/login", "small made-up-3", POD)
    expect("the phase beside the held edit", status("rotated")["phase"], "Failed")
    set_value("configmap/pool", "size", "large")
    until_file(programs, "rotated/login", "large made-up-3", POD)
    until_status("rotated", phase="Published", revision=4)


def proceed(programs: Programs) -> None:
    """Continues with both, beside a running operator."""
    programs.start_sidecar(POD, CONFIGS)
    finish_the_stage(programs)
    pass_the_held_edit(programs)
