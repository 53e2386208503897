"""`replay.py BUILD CRDS FILE`: lets a build continue from the objects of record.py.

Prints the facts of all that the programs show on the way, as JSON.
"""

import json
import re
import sys
from datetime import UTC, datetime, timedelta
from pathlib import Path

import outputs
import replay_defaults
import replay_deploys
import replay_features
import replay_rejections
import replay_sharing
import schemas
from cluster import NAMESPACE, Programs, etcd_put, expect, get, http, kubectl, until
from facts import Facts, Json, breaks
from gate import Application
from record import KEYS, install, stored

# These commands only read, so they must show the values that the release showed.
READS = (
    "status",
    "status web",
    "status agreed",
    "status aborted",
    "history aborted",
    "history web",
    "explain web",
    "diff web",
    "diff web --from=1 --to=2",
    "lock list",
    "lock show nightly",
    "queue peek jobs",
    "queue dead jobs",
    "queue length jobs",
    "clusterquorum members list world",
    "render -f objects.yaml",
    "import configmap/web",
)
# Of these, only the keys are compared.
OTHERS = ("lint -f objects.yaml", "diff -f objects.yaml", "version --client", "counter get orders")
TIME = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d")
CONFIRMATION = re.compile(rf"(confirmedAt\W+){TIME.pattern}")


def moved(text: str, by: timedelta) -> str:
    """Moves all times in a text."""
    return TIME.sub(lambda time: (datetime.fromisoformat(time[0]) + by).isoformat(), text)


def confirmed(text: str) -> str:
    """Renews the confirmations of canary steps, which outlast the operator's gap in an upgrade."""
    # The replay has yet to load and read the objects.
    start = datetime.now(UTC) + timedelta(minutes=2)
    return CONFIRMATION.sub(rf"\g<1>{start:%Y-%m-%dT%H:%M:%S}", text)


def put(objects: dict[str, Json]) -> None:
    """Puts the objects into etcd with their uids, as an upgrade finds them."""
    # Fencing tokens are revisions of etcd, which must not seem to have gone back.
    highest = max(int(item["metadata"].pop("resourceVersion")) for item in objects.values())
    while etcd_put("/padding", None) < highest:
        pass
    for key, item in objects.items():
        etcd_put(key, item)


def expect_all_fields(objects: dict[str, Json], served: dict[str, Json], dropped: set[str]) -> None:
    """Checks that the API server keeps every field, except for these findings, and accepts it."""
    before, after = (outputs.of_json("stored", one, exact=True) for one in (objects, served))
    # A null means the same as an absent field.
    before = {subject: own for subject, own in before.items() if own != {"value": None}}
    expect("dropped fields", breaks(before, after), dropped)
    kubectl("replace", "--dry-run=server", "-f-", stdin="\n".join(map(json.dumps, served.values())))


def load(objects: dict[str, Json], crds: Path) -> None:
    """Stores the objects, and installs the CRDs."""
    # The control is a field that no CRD has, and that the API server therefore drops.
    control = f"/registry/quorate.io/distributedqueues/{NAMESPACE}/jobs"
    objects[control]["spec"]["control"] = 1
    put(objects)
    install(crds)
    expect_all_fields(objects, stored(), {f"stored {control} spec control: is gone"})


class Replay:
    """The work after an upgrade, and the facts that it has shown so far."""

    def __init__(self, programs: Programs, shift: timedelta = timedelta()) -> None:
        self.programs = programs
        self.shift = shift
        self.facts: Facts = {}

    def plugin(self, line: str, *, exact: bool = False) -> Json:
        """Runs a command, and notes its output."""
        return self.note(line, self.programs.plugin(line), exact=exact)

    def note(self, line: str, output: Json, *, exact: bool) -> Json:
        """Notes and returns the output of a command, with the times of the recording."""
        document = json.loads(moved(json.dumps(output), -self.shift))
        self.facts |= outputs.of_json(f"output `{line}`", document, exact=exact)
        return document

    def scrape(self, program: str, *awaited: str) -> None:
        """Notes a program's metrics, once those that appear late are there."""

        def complete() -> str | None:
            text = http(f"{self.programs.url(program)}/metrics")
            return text if all(f"_{name}{{" in text for name in awaited) else None

        self.facts |= outputs.of_metrics(until(f"the metrics {awaited}", complete))

    def finish_the_rollout(self) -> None:
        """Approves the waiting canary, and then restores the oldest revision."""
        self.programs.until_pods_have(2, 4)
        self.scrape(
            "operator",
            "rollout_pods",
            "config_pods",
            "lock_claims",
            "counter_value",
            "queue_messages",
        )
        self.plugin("resume web")
        self.programs.until_pods_have(4, 4)
        until("revision 4", lambda: get("dcfg/web")["status"]["revision"] == 4)
        self.plugin("rollback web --to=1")
        self.programs.until_pods_have(1, 1)
        status = get("dcfg/aborted")["status"]
        expect("the aborted config", (status["phase"], status["revision"]), ("RolledBack", 1))

    def count(self) -> None:
        """Repeats old keys, and continues with both counters."""
        for key in (KEYS - 1, 0):
            repeated = self.programs.api("counters/orders/add", {"by": 1}, f"order-{key}")
            expect(f"the repeated key {key}", repeated["value"], 101 + key)
        expect("the counter", self.plugin("counter add orders 1")["value"], 101 + KEYS)
        expect("the register", self.plugin("counter add global 1")["value"], 42)

    def receive(self) -> None:
        """Continues with the queue."""
        expect("a duplicate", self.plugin("queue send jobs first --name=first")["duplicate"], True)
        for payload in ("first", "second"):
            expect("the next message", self.plugin("queue receive jobs")["payload"], payload)

    def pass_the_lock_on(self) -> None:
        """Releases the lock, whose waiters must follow in their order."""
        before = self.programs.plugin("lock show nightly")
        self.plugin("lock release nightly --force")
        after = self.programs.plugin("lock show nightly")
        line = [one["claim"] for one in after["holders"] + after["waiters"]]
        expect("the lock's line", line, [one["claim"] for one in before["waiters"]])


def main(build: Path, crds: Path, file: Path) -> None:
    """Replays, and prints the facts."""
    objects = json.loads(file.read_text())
    if has_features := replay_features.are_among(objects):
        replay_features.postpone(objects)
    has_sharing = replay_sharing.are_among(objects)
    has_deploys = replay_deploys.are_among(objects)
    has_defaults = replay_defaults.are_among(objects)
    has_rejections = replay_rejections.are_among(objects)
    shift = replay_deploys.shift(objects) if has_deploys else timedelta()
    objects = json.loads(confirmed(moved(json.dumps(objects), shift)))
    load(objects, crds)
    with Programs(build) as programs:
        replay = Replay(programs, shift)
        reads = READS + (replay_features.READS if has_features else ())
        reads += replay_sharing.READS if has_sharing else ()
        reads += replay_deploys.READS if has_deploys else ()
        reads += replay_defaults.reads(objects) if has_defaults else ()
        reads += replay_rejections.READS if has_rejections else ()
        for line, output in programs.read(reads + OTHERS).items():
            replay.note(line, output, exact=line in reads)
        if application := Application(programs) if has_features else None:
            application.attach()
        if has_deploys:
            replay_deploys.open_the_files(programs)
        files = replay_rejections.open_the_files(programs) if has_rejections else {}
        programs.start_operator(*(application.operator_options() if application else []))
        for pod in "ab":
            programs.start_sidecar(pod)
        replay.finish_the_rollout()
        if has_rejections:
            replay_rejections.end_the_outage(programs)
        replay_defaults.keep_immediate()
        replay.count()
        replay.receive()
        replay.pass_the_lock_on()
        replay.scrape("a", "revision", "age_seconds", "stale")
        if application:
            replay_features.proceed(programs, application)
        if has_sharing:
            replay_sharing.proceed(programs)
        if has_deploys:
            replay_deploys.proceed(programs, objects)
        if has_defaults:
            replay_defaults.proceed(programs, objects)
        if has_rejections:
            replay_rejections.proceed(programs, files)
        print(json.dumps(replay.facts | schemas.of_openapi(programs.api("openapi.json"))))


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:]))
