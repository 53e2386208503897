"""The examples of the local API, with work that goes on until it is stopped."""

import subprocess
import sys
from functools import cache
from pathlib import Path

from world import FOLDER, ROOT

LOOP = "sh -c 'for i in $(seq 1000); do echo work; sleep 0.5; done'"
EDITS = {
    "lock.sh": {'echo "working under token $token"': f"({LOOP}; true) & {LOOP}"},
    "lock.py": {"range(3):": "range(2000):\n        time.sleep(0.2)"},
    "lock.mjs": {"step < 3": "step < 5000"},
    "Lock.java": {"step < 3": "step < 5000", 'withLock("nightly"': "withLock(arguments[0]"},
    "queue.sh": {'echo "working on $received"': LOOP, '"visibility": 60': '"visibility": 15'},
    "queue.py": {
        "def work(message):": "def work(message):\n    while True: print('work'); time.sleep(0.2)",
        "visibility=60": "visibility=15",
        "wait=1": "wait=30",
    },
    "queue.mjs": {
        "await sleep(": "for (;; console.log('work')) await sleep(",
        "wait: 1, visibility: 60": "wait: 30, visibility: 15",
        "[1, 2, 3]": "[1]",
    },
}


def edited(example: str) -> str:
    text = (ROOT / "docs/examples/local-api" / example).read_text()
    for old, new in EDITS[example].items():
        assert old in text, f"{example} lacks {old}"
        text = text.replace(old, new)
    return text


@cache
def java_classes() -> Path:
    (FOLDER / "Lock.java").write_text(edited("Lock.java"))
    subprocess.run(["javac", "-J-XX:TieredStopAtLevel=1", "Lock.java"], cwd=FOLDER, check=True)
    return FOLDER


def endless(example: str, name: str) -> list[str | Path]:
    """Returns the command that runs an example on the lock or queue of this name."""
    if example == "Lock.java":
        return ["java", "-Xint", "-XX:+UseSerialGC", "-cp", java_classes(), "Lock", name]
    path = FOLDER / f"{name}-{example}"
    path.write_text(edited(example).replace("nightly", name).replace("mails", name))
    return [{".sh": "sh", ".py": sys.executable, ".mjs": "node"}[path.suffix], path]
