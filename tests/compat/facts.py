"""What an interface offers, in one form for all interfaces, and what counts as narrower.

A subject is a path of words, such as `value operator log`. It must not disappear. The name of each
of its facts says how that fact may change:

    needs …       a demand on users, which may go but not come
    max…, min…    a bound, which may only loosen
    only …        a list of choices, which may only grow
    (any other)   an offer, which must stay as it is
"""

import json
import re
from collections.abc import Iterator
from itertools import zip_longest
from pathlib import Path
from typing import Any

Json = Any
Facts = dict[str, dict[str, Json]]

DEMANDS = ("needs ", "max", "min", "only ")
# The fact of a deprecated Rust type that names its successor.
ALIAS = "alias of"


def breaks(old: Facts, new: Facts) -> set[str]:
    """Returns what is gone or narrower. A subject that is gone stands for all below it."""
    found = set()
    aliases = {(name.split()[-1], facts[ALIAS]) for name, facts in new.items() if ALIAS in facts}
    for subject, facts in old.items():
        parent = subject.rpartition(" ")[0]
        if subject in new:
            own = aliases if subject.startswith("rust ") else set()
            found |= {f"{subject}: {change}" for change in changes(facts, new[subject], own)}
        elif parent in new or parent not in old:
            found.add(f"{subject}: is gone")
    return found


def is_same(old: Json, new: Json, aliases: set[tuple[str, str]]) -> bool:
    """Compares two offers. A type may have a new name, if its old one is an alias of that."""
    if not (isinstance(old, str) and isinstance(new, str)):
        return bool(old == new)
    words = zip_longest(re.split(r"\b", old), re.split(r"\b", new))
    return all(before == now or (before, now) in aliases for before, now in words)


def changes(
    old: dict[str, Json], new: dict[str, Json], aliases: set[tuple[str, str]]
) -> Iterator[str]:
    """Yields the offers that changed, and the demands that grew."""
    for name, value in old.items():
        if name.startswith(DEMANDS):
            continue
        current = next((one for one in new if is_same(name, one, aliases)), None)
        if current is None:
            yield f"lost {name}"
        elif not is_same(value, new[current], aliases):
            yield f"{name} is now {json.dumps(new[current])}"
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


def outputs_among(findings: list[str]) -> set[str]:
    """Returns the findings about what the plugin prints, which alone can be a wrong result."""
    return {finding for finding in findings if finding.startswith("output `")}


def verdict(found: set[str], gaps: set[str], inherited: set[str]) -> list[str]:
    """Returns the problems of one release. Only what the last release lacked may be a gap."""
    # An alias brings back what was gone, perhaps only in part.
    gone = [one.removesuffix(": is gone") for one in inherited if one.endswith(": is gone")]
    parts = tuple(subject + end for subject in gone for end in " :")
    new = [gap for gap in sorted(gaps - inherited) if not gap.startswith(parts)]
    return [
        *sorted(found - gaps),
        *(f"this gap is closed, so delete its line: {gap}" for gap in sorted(gaps - found)),
        *(f"the known gaps must not grow: {gap}" for gap in new),
    ]


def write(file: Path, entries: dict[str, Json]) -> None:
    """Writes JSON with one line for each entry."""
    lines = (json.dumps({key: entries[key]}, sort_keys=True)[1:-1] for key in sorted(entries))
    file.write_text("{\n" + ",\n".join(lines) + "\n}\n")
