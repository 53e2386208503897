"""Checks that this checkout offers all that the releases did: docs/development/compatibility.md.

compat.py MESSAGES          checks; MESSAGES is cargo's JSON output of the tests' build
compat.py MESSAGES NAME     records this checkout as a release, and raises the version
"""

import json
import subprocess
import sys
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
from facts import Facts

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
# The seconds between the recording of protected workloads and each replay, which takes minutes.
AGES = (300,)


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


def replayed(script: str, *arguments: str | Path) -> Facts:
    """Returns what this build shows in a replay."""
    return dict(json.loads(on_cluster(script, *arguments)))


def start_replays(pool: ThreadPoolExecutor, release: str) -> list[Future[Facts]]:
    """Starts the replays of all that a release has stored, the longest first."""
    files = [RELEASES / release / f"{name}.json" for name in PROTECTED]
    replays = [
        pool.submit(replayed, f"replay_{file.stem}.py", file, str(age))
        for file in files
        if file.exists()
        for age in AGES
    ]
    script = "replay_oldest.py" if release == OLDEST else "replay.py"
    return [*replays, pool.submit(replayed, script, CRDS, RELEASES / release / "stored.json")]


def shown(replays: list[Future[Facts]]) -> Facts:
    """Waits for replays, and returns their facts."""
    return {subject: own for replay in replays for subject, own in replay.result().items()}


def recorded(release: str) -> Facts:
    """Returns what a release offered."""
    return dict(json.loads((RELEASES / release / "offered.json").read_text()))


def check(messages: Path) -> list[str]:
    """Returns the problems with all releases."""
    releases = lines(RELEASES / "order.txt")
    # A replay mostly waits.
    with ThreadPoolExecutor(CONTROL_PLANES) as pool:
        replays = {release: start_replays(pool, release) for release in reversed(releases)}
        now = offered(messages)
    harmless, latest = set(lines(HERE / "harmless.txt")), recorded(releases[-1])
    problems = [f"harmless.txt excuses no loss: {one}" for one in harmless if ": now " not in one]
    for release in releases:
        old, gaps = recorded(release), set(lines(RELEASES / release / "gaps.txt"))
        corrected = facts.outputs_among(lines(RELEASES / release / "corrected.txt"))
        found = facts.breaks(old, now | shown(replays[release])) - harmless - corrected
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
    for name in PROTECTED:
        on_cluster(f"record_{name}.py", RELEASES / release / f"{name}.json")
    with ThreadPoolExecutor(CONTROL_PLANES) as pool:
        replays = start_replays(pool, release)
        facts.write(RELEASES / release / "offered.json", offered(messages) | shown(replays))
    with (RELEASES / "order.txt").open("a") as order:
        print(release, file=order)
    commit = subprocess.check_output(["git", "rev-parse", "HEAD"], cwd=ROOT)
    (ROOT / "hack/skew-base").write_bytes(commit)
    # With the same version, an upgrade would keep the image of the released operator.
    subprocess.check_call([VERSION, "next"])


def main(arguments: list[str]) -> None:
    """Checks, and then adds a release if one is named."""
    if len(arguments) not in (1, 2):
        sys.exit(__doc__)
    if problems := check(Path(arguments[0])):
        sys.exit("\n".join([*problems, "docs/development/compatibility.md says what to do."]))
    for release in arguments[1:]:
        add(Path(arguments[0]), release)


if __name__ == "__main__":
    main(sys.argv[1:])
