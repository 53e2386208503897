"""The part of record.py that works on sharing.yaml."""

import json
from pathlib import Path

from cluster import Programs, kubectl, until
from record_features import status, until_file, until_status

OBJECTS = Path(__file__).with_name("sharing.yaml")
POD = "d"
# Those that this pod reads.
CONFIGS = "staging,production,rotated"


def set_value(source: str, key: str, value: str) -> None:
    """Changes a ConfigMap or a Secret."""
    field = "stringData" if source.startswith("secret/") else "data"
    kubectl("patch", source, "--patch", json.dumps({field: {key: value}}))


def set_bake_time(time: str) -> None:
    """Changes how long `staging` tries a change."""
    patch = json.dumps({"spec": {"rollout": {"bakeTime": time}}})
    kubectl("patch", "dcfg/staging", "--type=merge", "--patch", patch)


def until_users(**counts: int) -> None:
    """Waits until `defaults` counts its users like this."""

    def are_counted() -> bool:
        users = status("defaults").get("account", {}).get("users", {})
        return bool(counts.items() <= users.items())

    until(f"the users {counts}", are_counted)


def share(programs: Programs) -> None:
    """Leaves a change that has passed staging, and a later one for which production waits."""
    programs.start_sidecar(POD, CONFIGS)
    until_file(programs, "production/driver", "one", POD)
    set_value("configmap/defaults", "driver", "two")
    until_file(programs, "production/driver", "two", POD)
    set_bake_time("876000h")
    until_status("staging", observedGeneration=2)
    set_value("configmap/defaults", "driver", "three")
    until_file(programs, "staging/driver", "three", POD)
    until_users(waiting=2)


def rotate(programs: Programs) -> None:
    """Leaves an edit that is held, and a password that has passed it."""
    until_file(programs, "rotated/login", "small made-up-1", POD)
    set_value("configmap/pool", "size", "empty")
    until_status("rotated", phase="Failed")
    set_value("secret/db", "password", "made-up-2")
    until_file(programs, "rotated/login", "small made-up-2", POD)
    until_status("rotated", revision=2)
