"""`record.py BUILD CRDS FILE`: lets a release work, kills it, and saves what it stored."""

import json
import sys
import threading
from contextlib import suppress
from pathlib import Path

import facts
import record_defaults
import record_deploys
import record_features
import record_rejections
import record_sharing
from cluster import NAMESPACE, Programs, get, kubectl, until
from facts import Json
from gate import Application

# More than a counter keeps in its own object, so that some move to buckets.
KEYS = 20
BUILT_IN = ("configmaps", "deployments", "leases", "pods", "rolebindings", "roles", "secrets")


def stored(built_in: tuple[str, ...] = BUILT_IN, *options: str) -> dict[str, Json]:
    """Returns the namespace's objects by their keys in etcd."""
    custom = [crd["metadata"]["name"] for crd in get("crd")["items"]]
    found = {}
    listed = kubectl("get", ",".join([*built_in, *custom]), "--output=json", *options)
    for item in json.loads(listed)["items"]:
        group = "quorate.io/" * item["apiVersion"].startswith("quorate.io/")
        resource = f"{group}{item['kind'].lower()}s"
        found[f"/registry/{resource}/{NAMESPACE}/{item['metadata']['name']}"] = item
    return found


def install(crds: Path) -> None:
    """Creates the CRDs of a folder."""
    kubectl("create", "--filename", crds)

    def are_served() -> bool:
        conditions = [crd["status"].get("conditions") or [] for crd in get("crd")["items"]]
        return all(
            ("Established", "True") in ((c["type"], c["status"]) for c in one) for one in conditions
        )

    # The list has all schemas, so it is dear.
    until("the CRDs", are_served, pause=0.5)


def roll_out(programs: Programs) -> None:
    """Leaves two published revisions, an aborted one, and a canary that waits for approval."""
    programs.until_pods_have(1, 1)
    for version, published, command in [(2, 1, "resume"), (3, 2, "abort"), (4, 2, None)]:
        until("two reports", lambda: get("dcfg/web")["status"]["pods"]["applied"] == 2)
        patch = {"data": {"values.yaml": f"version: {version}"}}
        kubectl("patch", "configmap/web", "--patch", json.dumps(patch))
        programs.until_pods_have(published, version)
        until("the pause step", lambda: get("dcfg/web")["status"]["phase"] == "Paused")
        if command:
            programs.plugin(f"{command} web")
            programs.until_pods_have(2, 2)


def abort(programs: Programs) -> None:
    """Leaves a config whose layers still have the content that was aborted."""
    until("two reports", lambda: get("dcfg/aborted")["status"]["pods"]["applied"] == 2)
    patch = {"spec": {"layers": [{"name": "base", "inline": {"good": False}}]}}
    kubectl("patch", "dcfg/aborted", "--type=merge", "--patch", json.dumps(patch))
    until("the candidate", lambda: get("dcfg/aborted")["status"].get("candidate"))
    programs.plugin("abort aborted")
    until("the rollback", lambda: get("dcfg/aborted")["status"]["phase"] == "RolledBack")


def coordinate(programs: Programs) -> None:
    """Leaves counters with keys, ready and dead messages, and a held lock with two waiters."""
    for key in range(KEYS):
        programs.api("counters/orders/add", {"by": 1}, f"order-{key}")
    programs.plugin("counter add global 41")
    until("a bucket", lambda: get("counterkeybuckets")["items"])
    for name in ("dead", "first", "second"):
        programs.api("queues/jobs/messages", {"name": name, "payload": name})
    message = programs.plugin("queue receive jobs")
    programs.plugin(f"queue release jobs {message['id']} {message['receipt']}")
    hold_a_lock(programs)


def hold_a_lock(programs: Programs) -> None:
    """Leaves a held lock with two waiters."""

    def wait() -> None:
        with suppress(OSError):  # The sidecar is killed in the end.
            programs.api("locks/nightly", {"ttl": 3600, "wait": 300})

    programs.api("locks/nightly", {"ttl": 3600})
    for _ in range(2):
        threading.Thread(target=wait, daemon=True).start()
    until("two waiters", lambda: len(programs.plugin("lock show nightly")["waiters"]) == 2)


def create_pod(name: str, app: str) -> None:
    """Creates a pod that is ready."""
    ready = {"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}
    kubectl("run", name, "--image=none", f"--labels=app={app}")
    kubectl("patch", "pod", name, "--subresource=status", "--patch", json.dumps(ready))


def start(programs: Programs, objects: Path, *operator_options: str) -> None:
    """Creates a user's objects, and starts the operator and two pods."""
    kubectl("create", "--filename", objects)
    kubectl("create", "serviceaccount", "default")
    programs.start_operator(*operator_options)
    for pod in "ab":
        create_pod(pod, "web")
        programs.start_sidecar(pod)
    kubectl("wait", "dcfg", "--all", "--for=condition=Ready", "--timeout=2m")


def main(build: Path, crds: Path, file: Path) -> None:
    """Records the objects."""
    install(crds)
    with Programs(build) as programs:
        application = Application(programs)
        start(programs, Path(__file__).with_name("objects.yaml"), *application.operator_options())
        create_pod("c", "features")
        application.attach()
        abort(programs)
        roll_out(programs)
        kubectl("create", "--filename", record_features.OBJECTS)
        record_features.roll_out(programs)
        record_features.delay(programs)
        create_pod(record_sharing.POD, "sharing")
        kubectl("create", "--filename", record_sharing.OBJECTS)
        record_sharing.share(programs)
        record_sharing.rotate(programs)
        kubectl("create", "--filename", record_deploys.OBJECTS)
        record_deploys.deploy(programs)
        record_deploys.use_up_give_backs(programs)
        for pod in record_defaults.PODS:
            create_pod(pod, "plain")
        kubectl("create", "--filename", record_defaults.OBJECTS)
        record_defaults.change(programs)
        record_defaults.use_up_attempts(programs)
        kubectl("create", "--filename", record_rejections.OBJECTS)
        record_rejections.change(programs)
        coordinate(programs)
        record_deploys.offer(programs)
    objects = stored()
    record_deploys.expect_states(objects)
    record_rejections.expect_states(objects)
    facts.write(file, objects)


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:]))
