"""Checks the two promises of docs/development/compatibility.md.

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
import client_rust
import facts
import helm_values
import intended
import names
import outputs
import sources
from facts import Facts, Json

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
BUILD = ROOT / "target/debug"
CRDS = ROOT / "crds"
RELEASES = HERE / "releases"
OFFERED = RELEASES / "offered.json"
BREAKS = HERE / "breaks.yaml"
VERSION = ROOT / "hack/release/version.py"
OLDEST = "178283b"
PROGRAMS = ("kubectl-quorate", "quorate-operator", "quorate-sidecar")
CONTROL_PLANES = 3
# The recordings of protected workloads, each with its scripts record_NAME.py and replay_NAME.py.
PROTECTED = ("workloads", "verdicts", "versions")
# Those that a new release gets. The last kind shows what only 6f9c403 has stored.
RECORDED = ("workloads", "verdicts")
# The seconds that seem to lie between a recording of protected workloads and its replay.
AGE = "300"


def lines(file: Path) -> list[str]:
    """Returns the lines of a list, without comments."""
    return [line for line in file.read_text().splitlines() if line and not line.startswith("#")]


def help_of(program: str, words: list[str], build: Path = BUILD) -> str:
    """Returns the short help of a command."""
    return subprocess.check_output([build / program, *words, "-h"], env={}, text=True)


def offered(messages: Path, release: str) -> Facts:
    """Returns the facts that need no cluster. The release's manual selects those of Rust."""
    found = sources.of_checkout(ROOT) | names.of_checkout(ROOT)
    found |= client_python.of_folder(ROOT / "sdk/python") | client_go.of_folder(ROOT / "sdk/go")
    found |= client_java.of_checkout() | client_rust.of_manual(release, messages)
    for program in PROGRAMS:
        found |= outputs.of_help(f"command {program}", partial(help_of, program), [])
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


def recorded(file: Path) -> Facts:
    """Returns the facts that were recorded with a release."""
    return dict(json.loads(file.read_text()))


def replayed(messages: Path, releases: list[str], only_opened: list[Path]) -> dict[str, Facts]:
    """Returns what this build shows for the objects of each release, and with the last, offers."""
    with Replays(releases, only_opened) as replays:
        interfaces = offered(messages, releases[-1])
        for release in releases:
            for file in (RELEASES / release).glob("values.json"):
                helm_values.replay(file)
    replays.print_seconds()
    now = {release: replays.shown(release) for release in releases}
    now[releases[-1]] |= interfaces
    return now


def check(now: dict[str, Facts]) -> list[str]:
    """Returns the problems with the latest release's interfaces, and with all stored objects."""
    *_, latest = now
    found = facts.breaks(recorded(OFFERED), now[latest])
    for release, shown in now.items():
        old = recorded(RELEASES / release / "shown.json")
        found |= {f"{release} {one}" for one in facts.breaks(old, shown)}
        print(f"{release}: {len(old)} values of the plugin's output compared")
    return intended.problems(found, BREAKS.read_text(), (ROOT / "CHANGELOG.md").read_text())


def accept_breaks(now: dict[str, Facts]) -> None:
    """Makes the outputs that were changed on purpose the expected ones, and empties their list."""
    for release, shown in now.items():
        file = RELEASES / release / "shown.json"
        facts.write(file, {subject: shown[subject] for subject in recorded(file).keys() & shown})
    BREAKS.write_text(intended.emptied(BREAKS.read_text()))


def add(messages: Path, release: str) -> None:
    """Records this checkout as a release."""
    folder = RELEASES / release
    folder.mkdir(exist_ok=True)
    on_cluster("record.py", CRDS, folder / "stored.json")
    on_cluster("helm_values.py", folder / "values.json")
    for name in RECORDED:
        on_cluster(f"record_{name}.py", folder / f"{name}.json")
    found = replayed(messages, [release], only_opened=[])[release]
    shown = facts.outputs_among(found)
    facts.write(folder / "shown.json", shown)
    facts.write(OFFERED, {subject: found[subject] for subject in found.keys() - shown})
    with (RELEASES / "order.txt").open("a") as order:
        print(release, file=order)
    (ROOT / "hack/skew-base").write_text(client_rust.git("rev-parse", f"{release}^{{commit}}"))
    # With the same version, an upgrade would keep the image of the released operator.
    subprocess.check_call([VERSION, "next"])


def main(arguments: list[str]) -> None:
    """Checks, and then adds a release if one is named."""
    replays = os.environ.get("REPLAYS", "")
    if len(arguments) not in (1, 2) or replays not in ("", "all"):
        sys.exit(__doc__)
    messages, new = Path(arguments[0]), arguments[1:]
    releases = lines(RELEASES / "order.txt")
    if set(new) & set(releases):
        sys.exit(f"{new[0]} is recorded already, and a release never changes")
    only_opened = [] if replays or new else in_the_middle(protected(releases), releases[-1])
    now = replayed(messages, releases, only_opened)
    if problems := check(now):
        sys.exit("\n".join([*problems, "docs/development/compatibility.md says what to do."]))
    for release in new:
        add(messages, release)
        accept_breaks(now)


if __name__ == "__main__":
    main(sys.argv[1:])
