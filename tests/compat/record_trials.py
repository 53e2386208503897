"""The part of record_verdicts.py that leaves protected workloads in the middle of a change.

joint       tries a ConfigMap and a Secret together, after each has failed alone
first       tries the edit of a ConfigMap that another workload reads too
follower    is that workload, and waits for the verdict
members     is a StatefulSet with an old member, a new one, and one that has yet to start
accident    has a file that no longer parses, which is held
"""

import json

from cluster import NAMESPACE, expect, get, kubectl, until
from facts import Json
from record_deploys import state_in
from record_sharing import set_value
from workloads import (
    PAIRED,
    PAUSE,
    TRIED,
    Kubelet,
    manifest,
    reference,
    set_mode,
    statuses,
    until_modes,
    until_phase,
)

# These have a bake time that outlasts the recording and the age of a replay.
WAITING = ("joint", "first")


def objects_of(name: str) -> list[Json]:
    """Returns a workload and its sources."""
    settings, login, workload = manifest(name)
    spec = workload["spec"]
    pod = spec["template"]["spec"]
    workload["metadata"]["annotations"]["quorate.io/bake-time"] = "10s"
    if name in WAITING:
        spec["progressDeadlineSeconds"] = 3600
    if name == "follower":
        # It cannot spare a pod, so it does not go first.
        spec |= {"replicas": 1, "strategy": {"type": "Recreate"}}
        pod["containers"][0]["envFrom"] = [{"configMapRef": {"name": "first"}}]
        return [login, workload]
    if name == "members":
        spec["replicas"] = 3
    if name == "accident":
        settings["data"]["app.json"] = "{}"
        pod["volumes"].append({"name": "files", "configMap": {"name": name}})
        pod["containers"][0]["volumeMounts"].append({"name": "files", "mountPath": "/files"})
    return [settings, login, workload]


def set_bake_time(time: str) -> None:
    """Changes how long the WAITING workloads try a change."""
    kubectl("annotate", "--overwrite", *map(reference, WAITING), f"quorate.io/bake-time={time}")


def is_held() -> bool:
    """Whether the status says that the change of `accident` is held."""
    conditions = statuses()["accident"]["conditions"]
    return any((one["type"], one["reason"]) == ("Ready", "TransitionDenied") for one in conditions)


def begin() -> None:
    """Leaves the trials that wait, and the held file."""
    until_phase(TRIED, "Published", 1)
    for name in TRIED:
        until_modes(name, "one")
    set_bake_time("20m")
    set_mode("first", "two")
    patch = {"data": {"MODE": "two", "app.json": '{"cut": '}}
    kubectl("patch", "configmap/accident", "--patch", json.dumps(patch))
    set_mode("joint", PAIRED)
    until_phase(["joint"], "RolledBack", 3)
    until_modes("joint", "one")
    set_value("secret/joint", "password", PAIRED)
    until_modes("joint", "one", "one", PAIRED)
    until_modes("first", "one", "one", "two")
    until_modes("follower", "one")
    until("the held file", is_held, PAUSE)


def stop_between_members(kubelet: Kubelet) -> None:
    """Leaves the StatefulSet in the middle of its rollout."""
    kubelet.pending.add("members-1")
    set_mode("members", "two")
    until_modes("members", "one", "not ready", "two")
    until(
        "the second new member",
        lambda: any(pod["status"]["phase"] == "Pending" for pod in get("pods")["items"]),
        PAUSE,
    )


def expect_states(objects: dict[str, Json]) -> None:
    """Ends the run unless a recording has the joint trial."""
    joint = state_in(objects[f"/registry/secrets/{NAMESPACE}/deployment-joint.quorate"])
    sources = [one["source"] for one in joint["rejectedSources"] if one.get("isOnJointTrial")]
    expect("the sources of the joint trial", sources, ["configmap/joint", "secret/joint"])
