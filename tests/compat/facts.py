"""What an interface offers, in one form for all interfaces, and what counts as narrower.

A subject is a path of words, such as `value operator log`. It must not disappear. The name of each
of its facts says how that fact may change:

    needs …       a demand on users, which may go but not come
    max…, min…    a bound, which may only loosen
    only …        a list of choices, which may only grow
    (any other)   an offer, which must stay as it is
"""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Json = Any
Facts = dict[str, dict[str, Json]]

DEMANDS = ("needs ", "max", "min", "only ")


def breaks(old: Facts, new: Facts) -> set[str]:
    """Returns what is gone or narrower. A subject that is gone stands for all below it."""
    found = set()
    for subject, facts in old.items():
        parent = subject.rpartition(" ")[0]
        if subject in new:
            found |= {f"{subject}: {change}" for change in changes(facts, new[subject])}
        elif parent in new or parent not in old:
            found.add(f"{subject}: is gone")
    return found


def changes(old: dict[str, Json], new: dict[str, Json]) -> Iterator[str]:
    """Yields the offers that changed, and the demands that grew."""
    for name, value in old.items():
        if name.startswith(DEMANDS):
            continue
        if name not in new:
            yield f"lost {name}"
        elif new[name] != value:
            yield f"{name} is now {json.dumps(new[name])}"
    for name, value in new.items():
        if name.startswith("only ") and name in old:
            yield from (f"lost {json.dumps(one)}" for one in old[name] if one not in value)
        elif name.startswith(DEMANDS) and (name not in old or is_tighter(name, old[name], value)):
            yield f"now {name}" if value is True else f"now {name} {json.dumps(value)}"


def is_tighter(name: str, old: Json, new: Json) -> bool:
    """Compares two values of one demand."""
    if name.startswith("max"):
        return bool(new < old)
    if name.startswith("min"):
        return bool(new > old)
    return bool(new != old)


def outputs_among(found: Facts) -> Facts:
    """Returns what the plugin has printed about stored objects."""
    return {subject: own for subject, own in found.items() if subject.startswith("output `")}


def write(file: Path, entries: dict[str, Json]) -> None:
    """Writes JSON with one line for each entry."""
    lines = (json.dumps({key: entries[key]}, sort_keys=True)[1:-1] for key in sorted(entries))
    file.write_text("{\n" + ",\n".join(lines) + "\n}\n")
