"""`open_protected.py BUILD AGE FILE…`: only the start of the replays of protected workloads.

One control plane gets the recordings in turn, and no operator runs. A replay notes all its facts
before it starts the operator, so these are the same facts. Prints them for each file, as JSON.
"""

import json
import sys
from datetime import timedelta
from pathlib import Path

import replay_trials
import replay_verdicts
import replay_workloads
from cluster import Programs, etcd_delete, expect, get
from facts import Facts

# How the replay of each kind of recording reads its file, and its commands.
KINDS = {
    "workloads": (replay_workloads.prepared, replay_workloads.READS),
    "verdicts": (replay_verdicts.prepared, replay_verdicts.READS),
    "versions": (replay_workloads.prepared, ()),
}


def main(build: Path, age: timedelta, files: list[Path]) -> None:
    """Opens each recording, and prints the facts."""
    found: dict[str, Facts] = {}
    with Programs(build) as programs:
        for file in files:
            print(f"Opening {file.parent.name}/{file.name}", file=sys.stderr)
            prepared, reads = KINDS[file.stem]
            objects, shift = replay_workloads.load(prepared(file), age, has_chart=bool(found))
            lines = reads + replay_trials.reads(objects)
            found[str(file)] = replay_workloads.read(programs, shift, lines)
            for key in objects:
                etcd_delete(key)
            expect("the configs that are left over", get("dcfg")["items"], [])
    print(json.dumps(found))


if __name__ == "__main__":
    main(Path(sys.argv[1]), timedelta(seconds=int(sys.argv[2])), [*map(Path, sys.argv[3:])])
