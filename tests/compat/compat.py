"""Checks that this checkout offers all that the releases did: docs/development/compatibility.md.

compat.py MESSAGES          checks; MESSAGES is cargo's JSON output of the tests' build
compat.py MESSAGES NAME     records this checkout as a release, and raises the version

The protected workloads of the middle releases are only opened. REPLAYS=all in the environment
replays them too, and so does the recording of a release.
"""

import json
import os
import subprocess
import sys
import time
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from pathlib import Path

import client_go
import client_java
import client_python
import facts
import names
import outputs
import rust
import rustdoc
import sources
from facts import Facts, Json

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
BUILD = ROOT / "target/debug"
CRDS = ROOT / "crds"
RELEASES = HERE / "releases"
VERSION = ROOT / "hack/release/version.py"
OLDEST = "178283b"
PROGRAMS = ("kubectl-quorate", "quorate-operator", "quorate-sidecar")
CRATES = ("quorate_client", "quorate_coordination", "quorate_crds")
CONTROL_PLANES = 3
# The recordings of protected workloads, each with its scripts record_NAME.py and replay_NAME.py.
PROTECTED = ("workloads", "verdicts", "versions")
# Those that a new release gets. The last kind shows what only 6f9c403 has stored.
RECORDED = ("workloads", "verdicts")
# The seconds that seem to lie between a recording of protected workloads and its replay.
AGE = "300"


def lines(file: Path) -> list[str]:
    """Returns the lines of a list, without comments."""
    text = file.read_text() if file.exists() else ""
    return [line for line in text.splitlines() if line and not line.startswith("#")]


def help_of(program: str, words: list[str], build: Path = BUILD) -> str:
    """Returns the short help of a command."""
    return subprocess.check_output([build / program, *words, "-h"], env={}, text=True)


def offered(messages: Path) -> Facts:
    """Returns the facts that need no cluster."""
    found = sources.of_checkout(ROOT) | names.of_checkout(ROOT)
    found |= client_python.of_folder(ROOT / "sdk/python") | client_go.of_folder(ROOT / "sdk/go")
    found |= client_java.of_checkout()
    for program in PROGRAMS:
        found |= outputs.of_help(f"command {program}", partial(help_of, program), [])
    for crate in CRATES:
        found |= rust.Crate(rustdoc.of_crate(crate, messages)).facts
    return found


def on_cluster(script: str, *arguments: str | Path) -> str:
    """Runs a script that records or replays on a new control plane."""
    paths = [BUILD / "with-cluster", Path(sys.executable), HERE / script, BUILD]
    return subprocess.check_output([*paths, *arguments], text=True)


def protected(releases: list[str]) -> list[Path]:
    """Returns the recordings of protected workloads, oldest first."""
    files = (RELEASES / release / f"{kind}.json" for release in releases for kind in PROTECTED)
    return [file for file in files if file.exists()]


def in_the_middle(files: list[Path], latest: str) -> list[Path]:
    """Returns the recordings that are neither the oldest of their kind nor the latest release's."""
    oldest = {file.name: file for file in reversed(files)}.values()
    return [file for file in files if file not in oldest and file.parent.name != latest]


class Replays(ThreadPoolExecutor):
    """Replays that run side by side, because each mostly waits."""

    def __init__(self, releases: list[str], only_opened: list[Path]) -> None:
        """Starts the replays of all that these releases have stored, the longest first."""
        super().__init__(CONTROL_PLANES)
        self.seconds: dict[str, float] = {}
        self.started: dict[Path, Future[Json]] = {}
        for file in reversed(protected(releases)):
            if file not in only_opened:
                self.start(file, f"replay_{file.stem}.py", file, AGE)
        self.only_opened = only_opened
        if only_opened:
            name = f"{len(only_opened)} recordings, only opened"
            self.opened = self.submit(self.timed, name, "open_protected.py", AGE, *only_opened)
        for release in reversed(releases):
            file = RELEASES / release / "stored.json"
            self.start(file, "replay_oldest.py" if release == OLDEST else "replay.py", CRDS, file)

    def start(self, file: Path, script: str, *arguments: str | Path) -> None:
        """Starts the replay of one file."""
        name = str(file.relative_to(RELEASES))
        self.started[file] = self.submit(self.timed, name, script, *arguments)

    def timed(self, name: str, script: str, *arguments: str | Path) -> Json:
        """Returns what a script prints, and notes how long it took."""
        began = time.monotonic()
        try:
            return json.loads(on_cluster(script, *arguments))
        finally:
            self.seconds[name] = time.monotonic() - began

    def shown(self, release: str) -> Facts:
        """Waits for the replays of a release, and returns what this build has shown in them."""
        found: Facts = {}
        for file in [*protected([release]), RELEASES / release / "stored.json"]:
            is_opened = file in self.only_opened
            found |= self.opened.result()[str(file)] if is_opened else self.started[file].result()
        return found

    def print_seconds(self) -> None:
        """Prints how long each replay took, the longest first."""
        print("Seconds by replay")
        for name, seconds in sorted(self.seconds.items(), key=lambda one: -one[1]):
            print(f"{seconds:9.0f}  {name}")


def recorded(release: str) -> Facts:
    """Returns what a release offered."""
    return dict(json.loads((RELEASES / release / "offered.json").read_text()))


def check(messages: Path, *, replays_all: bool) -> list[str]:
    """Returns the problems with all releases."""
    releases = lines(RELEASES / "order.txt")
    only_opened = [] if replays_all else in_the_middle(protected(releases), releases[-1])
    with Replays(releases, only_opened) as replays:
        now = offered(messages)
    replays.print_seconds()
    harmless, latest = set(lines(HERE / "harmless.txt")), recorded(releases[-1])
    problems = [f"harmless.txt excuses no loss: {one}" for one in harmless if ": now " not in one]
    for release in releases:
        old, gaps = recorded(release), set(lines(RELEASES / release / "gaps.txt"))
        corrected = facts.outputs_among(lines(RELEASES / release / "corrected.txt"))
        found = facts.breaks(old, now | replays.shown(release)) - harmless - corrected
        verdict = facts.verdict(found, gaps, inherited=facts.breaks(old, latest))
        problems += [f"{release}: {problem}" for problem in verdict]
        print(f"{release}: {len(old)} subjects, {len(gaps)} known gaps, {len(verdict)} problems")
    return problems


def add(messages: Path, release: str) -> None:
    """Records this checkout as a release."""
    if release in lines(RELEASES / "order.txt"):
        sys.exit(f"{release} is recorded already, and a release never changes")
    (RELEASES / release).mkdir(exist_ok=True)
    on_cluster("record.py", CRDS, RELEASES / release / "stored.json")
    for name in RECORDED:
        on_cluster(f"record_{name}.py", RELEASES / release / f"{name}.json")
    with Replays([release], only_opened=[]) as replays:
        facts.write(RELEASES / release / "offered.json", offered(messages) | replays.shown(release))
    with (RELEASES / "order.txt").open("a") as order:
        print(release, file=order)
    commit = subprocess.check_output(["git", "rev-parse", "HEAD"], cwd=ROOT)
    (ROOT / "hack/skew-base").write_bytes(commit)
    # With the same version, an upgrade would keep the image of the released operator.
    subprocess.check_call([VERSION, "next"])


def main(arguments: list[str]) -> None:
    """Checks, and then adds a release if one is named."""
    replays = os.environ.get("REPLAYS", "")
    if len(arguments) not in (1, 2) or replays not in ("", "all"):
        sys.exit(__doc__)
    if problems := check(Path(arguments[0]), replays_all=replays == "all" or len(arguments) == 2):
        sys.exit("\n".join([*problems, "docs/development/compatibility.md says what to do."]))
    for release in arguments[1:]:
        add(Path(arguments[0]), release)


if __name__ == "__main__":
    main(sys.argv[1:])
