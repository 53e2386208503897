"""The part of replay.py that continues from the objects of record_deploys.py."""

from datetime import UTC, datetime, timedelta

from cluster import NAMESPACE, Programs, expect, get, kubectl, until
from facts import Json
from record_deploys import (
    CLIENT,
    CONFIGS,
    NEW_POD,
    OLD_PODS,
    create_pod,
    files_of,
    give_back,
    start_client,
    start_member,
    state,
    stored_state,
    until_templates,
)
from record_features import status, until_file, until_status

# These commands only read, so they must show the values that the release showed.
READS = (
    *(f"status {config}" for config in [*CONFIGS, "offered", "both"]),
    "history passed",
    "history offered",
    "diff passed",
    "queue peek returned",
)
# How long ago the password seems to have been refused. Its next offer is then due.
AGE = timedelta(minutes=5)
SECOND_NEW_POD = "deployed-new-2"


def are_among(objects: dict[str, Json]) -> bool:
    """Whether the release was recorded with deploys.yaml."""
    return f"/registry/quorate.io/distributedconfigs/{NAMESPACE}/offered" in objects


def shift(objects: dict[str, Json]) -> timedelta:
    """Returns how far all times must move, because a password is offered only for an hour."""
    refused_at = datetime.fromisoformat(stored_state(objects, "offered")["rolledBack"]["at"])
    return timedelta(seconds=(datetime.now(UTC) - refused_at - AGE) // timedelta(seconds=1))


def open_the_files(programs: Programs) -> None:
    """Before the operator starts, only the stored objects can tell each pod its files."""
    expect("the files of an old pod", start_member(programs, OLD_PODS[0]), ["old", "old"])
    kubectl("create", "serviceaccount", "default")
    # No step has chosen this pod, so it gets the candidate only because of its template.
    create_pod(SECOND_NEW_POD)
    expect("the files of a new pod", start_member(programs, SECOND_NEW_POD), ["new", "new"])
    expect("the files of the canary", start_member(programs, NEW_POD), ["new", "new"])
    start_client(programs, "made-up-[12]")


def end_the_bake(programs: Programs, config: str, revision: int) -> None:
    """Publishes a candidate that its pods have accepted. A shorter bake time would replace it."""

    def is_accepted() -> bool:
        candidate = status(config).get("candidate", {})
        return candidate.get("revision") == revision and "bakingSince" in candidate

    until(f"the pods of {config} to accept revision {revision}", is_accepted)
    programs.plugin(f"promote {config}")
    until_status(config, phase="Published", revision=revision)


def finish_the_deploy(programs: Programs) -> None:
    """The old pods keep their files until they are replaced, and then the deploy ends."""
    # A further revision would mean that the stored candidate was lost.
    end_the_bake(programs, "tried", revision=2)
    until("the count of four pods", lambda: status("passed")["pods"]["desired"] == 4)
    # The operator has now worked on both configs, and a sidecar that starts reads the result.
    expect("the files of the last old pod", start_member(programs, OLD_PODS[1]), ["old", "old"])
    expect("the files of the first old pod", files_of(programs, OLD_PODS[0]), ["old", "old"])
    reports = []
    for pod in OLD_PODS:
        programs.stop(pod)
        uid = get(f"pod/{pod}")["metadata"]["uid"]
        reports += [f"configreplica/{config}.{uid}" for config in CONFIGS]
    # This control plane has no garbage collector.
    kubectl("delete", *(f"pod/{pod}" for pod in OLD_PODS), *reports)
    until_templates("new")
    for config in CONFIGS:
        until_status(config, phase="Published", revision=2)
        expect(
            "whether the deploy goes on", "since" in state(config)["releases"]["deployed"], False
        )
    for pod in (NEW_POD, SECOND_NEW_POD):
        expect(f"the files of {pod}", files_of(programs, pod), ["new", "new"])


def accept_the_password(programs: Programs, objects: dict[str, Json]) -> None:
    """The password returns by itself, as the next of the stored offers and not as a new change."""
    until_file(programs, "offered/password", "made-up-2", CLIENT)
    (before,) = stored_state(objects, "offered")["rejected"]
    (now,) = state("offered")["rejections"]
    expect("the start of the offers", now.get("firstAt"), before["offeredSince"])
    expect("the number of offers", now["tries"], before["retries"] + 1)
    end_the_bake(programs, "offered", revision=before["rollback"]["revision"] + 1)


def spend_the_attempt(programs: Programs) -> None:
    """The stored count makes the next return of the message its only attempt."""
    give_back(programs)
    expect("the messages", programs.api("queues/returned/receive", {})["messages"], [])


def proceed(programs: Programs, objects: dict[str, Json]) -> None:
    """Continues with all of them, beside a running operator."""
    accept_the_password(programs, objects)
    finish_the_deploy(programs)
    spend_the_attempt(programs)
