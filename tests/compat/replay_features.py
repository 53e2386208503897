"""The part of replay.py that continues from the objects of record_features.py."""

import base64

from cluster import NAMESPACE, Programs, expect, get, until
from facts import Json
from gate import Application
from record_features import (
    CONFIGS,
    make_available,
    set_page,
    set_password,
    status,
    until_applied,
    until_file,
    until_restarts,
    until_status,
)

# These commands only read, so they must show the values that the release showed.
READS = (
    *(f"status {config}" for config in [*CONFIGS.split(","), "measured"]),
    "history shop",
    "history large",
    "explain shop",
    "explain copied",
    "diff shop --from=1 --to=2",
    "diff copied --from=1 --to=3",
    "queue peek later",
    "queue length later",
)


def are_among(objects: dict[str, Json]) -> bool:
    """Whether the release was recorded with features.yaml."""
    return f"/registry/quorate.io/distributedconfigs/{NAMESPACE}/shop" in objects


def postpone(objects: dict[str, Json]) -> None:
    """Moves the end of the long delays, which would otherwise pass a week after the recording."""
    for name, part in (("released", "status"), ("distant", "spec")):
        delay = objects[f"/registry/quorate.io/queueitems/{NAMESPACE}/later.{name}"][part]["delay"]
        delay["until"] = "2126" + delay["until"][4:].replace("-02-29", "-02-28")


def open_the_files(programs: Programs) -> None:
    """A new sidecar reads the stored revisions."""
    programs.start_sidecar("c", CONFIGS)
    for path, text in {
        "shop/database.url": "postgres://shop:made-up-2@db",
        "shop/key.pem": "made-up-key",
        "copied/password": "made-up-2",
        "copied/default_board_main.json": "{}",
        "large/b.txt": "TWO" * 200_000,
        "gated/index.html": "two",
        "baking/index.html": "two",
    }.items():
        until_file(programs, path, text)
    logo = programs.folder / "c/copied/default_board_logo.bin"
    expect("a binary file", logo.read_bytes(), b"\0\xff")
    for path, mode in {"shop/database.url": 0o440, "shop/user.txt": 0o444}.items():
        expect(f"the mode of {path}", (programs.folder / "c" / path).stat().st_mode & 0o777, mode)


def finish_the_restarts() -> None:
    """The second workload waits for the first, and neither restarts twice."""

    def templates() -> list[tuple[int, str | None]]:
        return [
            (one["metadata"]["generation"], pods["annotations"].get("quorate.io/revision.shop"))
            for one in get("deployments")["items"]
            for pods in [one["spec"]["template"]["metadata"]]
        ]

    expect("the generations and pins", templates(), [(2, "2"), (1, None)])
    make_available("first")
    until_restarts("Restarted", "Restarting")
    make_available("second")
    until_restarts("Restarted", "Restarted")
    expect("the generations and pins", templates(), [(2, "2"), (2, "2")])


def finish_the_rollouts(programs: Programs, application: Application) -> None:
    """The canary passes its stored gates, and the baking revision can still be taken back."""
    until("a request of the gate", lambda: application.requests)
    programs.plugin("resume gated")
    until_status("gated", revision=2)
    expect("the gate's requests", set(application.requests), {("/healthz", "page")})
    expect("whether a revision bakes", "bakingSince" in status("baking"), True)
    programs.plugin("abort baking")
    until_file(programs, "baking/index.html", "one")


def change_the_sources(programs: Programs, application: Application) -> None:
    """Each change is the next revision, so the upgrade has published nothing."""
    set_password("made/up-3")
    until_file(programs, "shop/database.url", "postgres://shop:made%2Fup-3@db")
    until_applied("shop", 3)
    until_applied("copied", 4)
    password = base64.b64encode(b"made/up-3").decode()
    until("the output", lambda: get("secret/shop-env")["data"]["DB_PASSWORD"] == password)
    expect("the other output", get("configmap/shop-user")["data"], {"user": "SHOP"})
    application.status = 500
    set_page("new")
    until_file(programs, "copied/index.html", "new")
    until_file(programs, "large/a.txt", "new" * 200_000)
    until_applied("large", 3)
    until_status("gated", phase="RolledBack", revision=2)
    programs.plugin("rollback large --to=1")
    until_file(programs, "large/a.txt", "one" * 200_000)
    expect("the unchanged config", status("measured")["revision"], 1)


def receive(programs: Programs) -> None:
    """The last message passes the two that are still delayed."""
    message = programs.plugin("queue receive later --wait=1m --ack")
    expect("the message that is due", message["payload"], "due")


def proceed(programs: Programs, application: Application) -> None:
    """Continues with all features, beside a running operator."""
    open_the_files(programs)
    finish_the_restarts()
    finish_the_rollouts(programs, application)
    change_the_sources(programs, application)
    receive(programs)
