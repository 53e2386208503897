"""The list of intended breaks, and the upgrade steps that the changelog must have for them."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from fnmatch import fnmatchcase

import yaml

GONE = ": is gone"
# Users have stored these, so no upgrade step can make up for their loss.
STORED = re.compile(r"(annotation \S+|value .*|crd \S+( spec( .*)?)?): is gone")
# What these labels asked for is the default, so an object that has one loses nothing but what an
# upgrade step says.
NOW_DEFAULT = {"annotation quorate.io/injection: is gone"}


@dataclass
class Break:
    """An entry of breaks.yaml."""

    # Words of its upgrade step in the changelog.
    step: str
    # Findings of the check, in which * stands for any text.
    findings: list[str] = field(default_factory=list)
    # Changes of the release's pages, which tests/tour applies.
    pages: list[dict[str, str]] = field(default_factory=list)


def matching(pattern: str, found: set[str]) -> set[str]:
    """Returns the findings that a pattern stands for."""
    literal = re.sub(r"[\[?]", r"[\g<0>]", pattern)
    return {finding for finding in found if fnmatchcase(finding, literal)}


def upgrade_steps(changelog: str) -> list[str]:
    """Returns the upgrade steps of the newest version, each on one line."""
    newest = changelog.partition("\n## ")[2].partition("\n## ")[0]
    steps = newest.partition("\n### Upgrade steps\n")[2].partition("\n### ")[0]
    return [" ".join(step.split()) for step in steps.split("\n- ")[1:]]


def omissions(entry: Break, found: set[str], steps: list[str]) -> Iterator[str]:
    """Yields what is wrong with an entry, or with its upgrade step."""
    step = next((step for step in steps if entry.step in step), None)
    if step is None:
        yield f"CHANGELOG.md has no upgrade step with the words {entry.step!r}"
        return
    shown = " ".join(re.findall(r"`(.*?)`", step))
    for pattern in entry.findings:
        if not (own := matching(pattern, found)):
            yield f"breaks.yaml lists a break that the check does not find: {pattern}"
        lost = own - NOW_DEFAULT
        yield from (f"stored data needs this: {one}" for one in lost if STORED.fullmatch(one))
        gone = {one.removesuffix(GONE).split()[-1] for one in own if one.endswith(GONE)}
        # A Java method is named without the types of its parameters.
        for name in {one.partition("(")[0] for one in gone}:
            is_named = re.search(rf"(?<![a-zA-Z]){re.escape(name)}(?![a-zA-Z])", shown)
            # An item of a list has only a number.
            if not is_named and not name.isdigit():
                yield f"the upgrade step with the words {entry.step!r} does not name `{name}`"


def problems(found: set[str], listed: str, changelog: str) -> list[str]:
    """Returns the findings that breaks.yaml does not excuse, and its own mistakes."""
    lists = yaml.safe_load(listed)
    entries = [Break(**entry) for entry in lists["breaks"]]
    patterns = [pattern for entry in entries for pattern in entry.findings]
    excused = {finding for pattern in patterns for finding in matching(pattern, found)}
    harmless = {finding for finding in lists["harmless"] if ": now " in finding}
    steps = upgrade_steps(changelog)
    mistakes = [mistake for entry in entries for mistake in omissions(entry, found, steps)]
    return sorted(found - excused - harmless) + sorted(mistakes)


def emptied(listed: str) -> str:
    """Returns breaks.yaml with nothing but the comment at its top."""
    return listed.partition("\nbreaks:")[0] + "\nbreaks: []\nharmless: []\n"
