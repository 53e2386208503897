"""The facts of the Go client, from the declarations that `go doc` prints."""

import re
import subprocess
from pathlib import Path

from facts import Facts, Json

INNERMOST_LIST = re.compile(r"\(([^()]*)\)")
PRIVATE_TYPE = re.compile(r"\*(?!(?:u?int|float)\d*\b|(?:bool|byte|rune|string)\b)[a-z]\w*\b(?!\.)")


def types_of(parameters: str) -> str:
    """Turns `a, b int` into `int; int`, since callers do not depend on the names."""
    items = [item.strip() for item in parameters.split(",") if item.strip()]
    if any(re.match(r"(?!chan )\w+ ", item) for item in items):
        type_ = ""
        for index in reversed(range(len(items))):
            items[index] = type_ = items[index].partition(" ")[2] or type_
    return "; ".join(items)


def unnamed(signature: str) -> str:
    """Returns a type or signature without the names of parameters, results and private types."""
    text = PRIVATE_TYPE.sub("*_", " ".join(signature.split()))
    while INNERMOST_LIST.search(text):
        text = INNERMOST_LIST.sub(lambda found: f"‹{types_of(found[1])}›", text)
    return text.translate(str.maketrans("‹›;", "(),"))


def members(subject: str, body: str) -> Facts:
    """Describes the fields of a struct, the methods of an interface, or a group of values."""
    found = re.findall(r"(?m)^\t([A-Z]\w*(?:, \w+)*)([^=\n]*)", body)
    return {
        f"{subject} {name}": {"type": unnamed(type_)}
        for names, type_ in found
        for name in names.split(", ")
    }


def of_folder(folder: Path) -> Facts:
    """Describes the package in this folder."""
    text = subprocess.check_output(["go", "doc", "-all", "."], cwd=folder, text=True)
    text = re.sub(r"\s*//.*", "", text)
    module = re.findall(r"module (\S+)", (folder / "go.mod").read_text())[0]
    facts: Facts = {"go": {"module": module}}
    for group, single in re.findall(r"(?ms)^(?:var|const) (?:\((.*?)^\)|([^\n]*))", text):
        facts |= members("go", group or f"\t{single}")
    for name, kind, body in re.findall(r"(?ms)^type (\w+) (?:([^\n]*) \{$(.*?)^\})", text):
        own = members(f"go {name}", body)
        needs = [f"needs {one.split()[-1]}" for one in own if kind == "interface"]
        facts |= own | {f"go {name}": {"type": kind} | dict.fromkeys(needs, True)}
    for name, type_ in re.findall(r"(?m)^type (\w+) (.*[^{\n])$", text):
        facts[f"go {name}"] = {"type": unnamed(type_)}
    functions = r"(?m)^func (?:\(\w* ?(\*?)(\w+)\) )?(\w+)(.*(?:\n[\t)].*)*)"
    for pointer, receiver, name, signature in re.findall(functions, text):
        offer: dict[str, Json] = {"func": unnamed(signature)}
        if pointer:
            offer["needs a pointer"] = True
        facts[" ".join(filter(None, ["go", receiver, name]))] = offer
    return facts
