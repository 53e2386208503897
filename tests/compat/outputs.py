"""The facts of what programs print: their help, their metrics, and JSON."""

import re
from collections.abc import Callable

from facts import Facts, Json

# These values are prose, or depend on the time or on etcd's revision.
UNSTABLE = re.compile(r"message|note|overdue|token")


def of_help(subject: str, help_of: Callable[[list[str]], str], words: list[str]) -> Facts:
    """Describes a command, with its flags, variables and subcommands. Aliases must be visible."""
    text = help_of(words)
    usage = re.findall(r"Usage: (.*)", text)[0]
    required = re.sub(r"\[.*?\]", "", usage)
    own: dict[str, Json] = {f"needs {flag}": True for flag in re.findall(r" (--\w\S*)", required)}
    own["min arguments"] = len(re.findall(r"(?m)^  <\S+>", text))
    for index, _ in enumerate(re.findall(r"(?m)^  [<\[]\S+", text)):
        own[f"argument {index + 1}"] = True
    facts = {subject: own}
    for entry in re.split(r"(?m)^(?=  -\w|      --\w)", text)[1:]:
        facts |= of_option(subject, entry)
    groups = re.findall(r"(?m)^(?:Commands.*|Other commands):\n((?:.+\n)+)", text)
    for line in "".join(groups).splitlines():
        for name in re.findall(r"^  (?!help\b)(\S+)", line) + noted("alias(?:es)?", line):
            facts |= of_help(f"{subject} {name}", help_of, [*words, name])
    return facts


def noted(what: str, entry: str) -> list[str]:
    """Returns the items of a note such as `[possible values: a, b]`."""
    return [item for note in re.findall(rf"\[{what}: (.*?)\]", entry) for item in note.split(", ")]


def of_option(command: str, entry: str) -> Facts:
    """Describes one entry of a command's options."""
    head = re.split(r"  |\n", entry.strip())[0]
    own: dict[str, Json] = {"takes a value": "<" in head}
    own |= {f"variable {name.split('=')[0]}": True for name in noted("env", entry)}
    if default := noted("default", entry):
        own["default"] = default
    if values := noted("possible values", entry):
        own["only values"] = values
    *short, long = re.findall(r"(?<!\S)--?[\w-]+", head)
    own |= dict.fromkeys(short, True)
    return {f"{command} {name}": own for name in [long, *noted("alias(?:es)?", entry)]}


def of_metrics(text: str) -> Facts:
    """Describes the series of a scrape by their names and the names of their labels."""
    facts: Facts = {}
    for name, labels in re.findall(r"(?m)^(\w+)(\{.*\})? ", text):
        own = facts.setdefault(f"series {name}", {})
        own |= {f"label {label}": True for label in re.findall(r'(\w+)="', labels)}
    return facts


def of_json(subject: str, value: Json, *, exact: bool) -> Facts:
    """Describes a document by its keys and types, and if `exact`, by its values too."""
    if not isinstance(value, dict | list):
        return {subject: {"value": value} if exact else {"type": type(value).__name__}}
    facts: Facts = {subject: {}}
    for key, child in value.items() if isinstance(value, dict) else enumerate(value):
        is_stable = exact and not UNSTABLE.fullmatch(str(key))
        facts |= of_json(f"{subject} {key}", child, exact=is_stable)
    return facts
