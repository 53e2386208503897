"""The part of record.py that works on deploys.yaml."""

import json
import uuid
from datetime import UTC, datetime
from pathlib import Path

from cluster import NAMESPACE, Programs, expect, get, kubectl, until
from facts import Json
from record_features import status, until_file, until_status
from record_sharing import set_value

OBJECTS = Path(__file__).with_name("deploys.yaml")
# Those that the pods of the workload `deployed` read. The name of a pod is WORKLOAD-TEMPLATE-N.
CONFIGS = ("passed", "tried")
OLD_PODS = ("deployed-old-1", "deployed-old-2")
NEW_POD = "deployed-new-1"
CLIENT = "offered-only-1"
# How often a message can be given back without using up an attempt.
FREE_GIVE_BACKS = 3


def create_pod(name: str) -> None:
    """Creates a ready pod as a Deployment would. Each template has an image of its own."""
    workload, template, _ = name.split("-")
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": f"{workload}-{template}"}
    uid = str(uuid.uuid5(uuid.NAMESPACE_OID, owner["name"]))
    metadata = {
        "name": name,
        "labels": {"app": workload, "pod-template-hash": template},
        "ownerReferences": [owner | {"uid": uid, "controller": True}],
    }
    spec = {"containers": [{"name": "app", "image": template}]}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
    kubectl("create", "--filename=-", stdin=json.dumps(pod))
    ready = {"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}
    kubectl("patch", "pod", name, "--subresource=status", "--patch", json.dumps(ready))


def start_sidecar(programs: Programs, pod: str, configs: str, *options: str) -> None:
    """Starts a sidecar that learns its pod's template from the files of the downward API."""
    folder = programs.folder / f"{pod}.downward"
    folder.mkdir()
    (folder / "labels").write_text(f'pod-template-hash="{pod.split("-")[1]}"\n')
    programs.start_sidecar(pod, configs, f"--pod-annotations={folder}/annotations", *options)


def start_member(programs: Programs, pod: str) -> list[str]:
    """Starts a pod of `deployed`. Returns the first file that it gets of each config."""
    start_sidecar(programs, pod, ",".join(CONFIGS))
    return files_of(programs, pod)


def files_of(programs: Programs, pod: str) -> list[str]:
    """Returns a pod's file of each config, as soon as it has one."""
    files = [programs.folder / pod / config / "format" for config in CONFIGS]
    until(f"the first files of {pod}", lambda: all(file.exists() for file in files))
    return [file.read_text() for file in files]


def start_client(programs: Programs, valid: str) -> None:
    """Starts the pod of `offered`, whose check passes only the passwords with this pattern."""
    check = f"--check-exec=grep -qx {valid} $QUORATE_STAGED/password"
    start_sidecar(programs, CLIENT, "offered", check)
    until_file(programs, "offered/password", "made-up-1", CLIENT)


def state_in(secret: Json) -> Json:
    """Returns what the operator has noted in a published Secret."""
    notes = secret["metadata"]["annotations"]
    rollout, health = (notes.get(f"quorate.io/{key}", "{}") for key in ("rollout", "health-state"))
    return json.loads(rollout) | json.loads(health)


def state(config: str) -> Json:
    """Returns what the operator has noted of a config by now."""
    return state_in(get(f"secret/{config}.quorate"))


def stored_state(objects: dict[str, Json], config: str) -> Json:
    """Returns the same from a recording."""
    return state_in(objects[f"/registry/secrets/{NAMESPACE}/{config}.quorate"])


def until_templates(*expected: str) -> None:
    """Waits until both configs list these templates of `deployed`, newest first."""

    def templates(config: str) -> tuple[str, ...]:
        release = state(config).get("releases", {}).get("deployed", {})
        specs = [release.get("current", {}), *release.get("predecessors", [])]
        return tuple(template for spec in specs for template in spec.get("templates", []))

    until(f"the templates {expected}", lambda: all(templates(one) == expected for one in CONFIGS))


def deploy(programs: Programs) -> None:
    """Leaves old pods beside a new one, which has passed one change and still tries another."""
    for pod in OLD_PODS:
        create_pod(pod)
        start_member(programs, pod)
    until_templates("old")
    create_pod(NEW_POD)
    start_member(programs, NEW_POD)
    until_templates("new", "old")
    set_value("configmap/deployed", "format", "new")
    for config in CONFIGS:
        until_file(programs, f"{config}/format", "new", NEW_POD)
    until_status("passed", revision=2)
    until("the bake time", lambda: status("tried").get("candidate", {}).get("bakingSince"))
    for pod in OLD_PODS:
        expect(f"the files of {pod}", files_of(programs, pod), ["old", "old"])


def give_back(programs: Programs) -> None:
    """Receives the message of `returned` as its first attempt, and gives it back."""
    (message,) = programs.api("queues/returned/receive", {})["messages"]
    expect("the attempts of the message", message["attempts"], 1)
    programs.api(f"queues/returned/{message['receipt']}/release", {"keepAttempt": True})


def use_up_give_backs(programs: Programs) -> None:
    """Leaves a message that cannot be given back for free again."""
    programs.api("queues/returned/messages", {"name": "often", "payload": "often"})
    for _ in range(FREE_GIVE_BACKS):
        give_back(programs)


def offer(programs: Programs) -> None:
    """Leaves a password that was refused twice. Its next offer is near, so this must come last."""
    create_pod(CLIENT)
    start_client(programs, "made-up-1")
    until("a report", lambda: status("offered").get("pods", {}).get("applied"))
    set_value("secret/early", "password", "made-up-2")

    def waits_for_another_offer() -> bool:
        found = state("offered")
        rejected = found.get("rejected", [{}])[0]
        if not (rejected.get("retries") and "retryAt" in rejected and "rolledBack" in found):
            return False
        return datetime.fromisoformat(rejected["retryAt"]) > datetime.now(UTC)

    until("the refusal of an offer", waits_for_another_offer)
    # The phase is RolledBack during an offer too.
    until("the status after that offer", lambda: "candidate" not in status("offered"))


def expect_states(objects: dict[str, Json]) -> None:
    """Ends the run unless a recording has all that this file is meant to leave."""
    passed, tried = (stored_state(objects, one)["releases"]["deployed"] for one in CONFIGS)
    for release in (passed, tried):
        expect("the deploy", ("since" in release, release["content"]["stage"]), (True, "Trying"))
    expect("the old pods' revision", passed["predecessors"][0]["hold"]["revision"], 1)
    candidate = stored_state(objects, "tried")["rollout"]["proposal"]
    expect("what new pods start on", tried["current"]["startsOn"], candidate["hash"])
    expect("what new pods keep", tried["current"]["keeps"], [candidate["revision"]])

    offered = stored_state(objects, "offered")
    (rejected,) = offered["rejected"]
    fields = {"offeredSince", "retryAt", "retries", "refusedBy", "judges"}
    expect("what the offered password lacks", fields - rejected.keys(), set())
    expect("the last rollback", offered["rolledBack"], rejected["rollback"])
    shown = objects[f"/registry/quorate.io/distributedconfigs/{NAMESPACE}/offered"]["status"]
    expect(
        "the status of the offer", (shown["phase"], shown.get("candidate")), ("RolledBack", None)
    )

    item = objects[f"/registry/quorate.io/queueitems/{NAMESPACE}/returned.often"]
    expect("how often the message was given back", item["status"]["givenBack"], FREE_GIVE_BACKS)
    both = objects[f"/registry/quorate.io/distributedconfigs/{NAMESPACE}/both"]
    uses = both["status"]["account"]["uses"]
    expect("the bypassed stages", [one["layer"] for one in uses if one.get("bypassed")], ["east"])
