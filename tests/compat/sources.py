"""The facts that are read from a checkout's files."""

import json
import re
from pathlib import Path

import schemas
import yaml
from facts import Facts

CRATES = (
    "cli",
    "crds",
    "libs/coordination",
    "libs/injection",
    "libs/protection",
    "libs/judge",
    "libs/local_api",
    "libs/telemetry",
    "operator",
    "sidecar",
)


def of_checkout(root: Path) -> Facts:
    """Describes CRDs, chart values, alerts, annotations, metrics and the plugin's keys."""
    values = json.loads((root / "charts/quorate/values.schema.json").read_text())
    facts = schemas.of_input("value", values, values)
    for file in root.glob("crds/*.yaml"):
        facts |= schemas.of_crd(yaml.safe_load(file.read_text()))
    for file in root.glob("charts/quorate/templates/*.yaml"):
        facts |= {f"alert {name}": {} for name in re.findall(r"- alert: (\w+)", file.read_text())}
    for crate in CRATES:
        for file in root.glob(f"{crate}/src/**/*.rs"):
            code = shipped(file.read_text())
            facts |= annotations(code) | metrics(Path(crate).name, code)
            if crate == "cli" and "dashboard" not in file.relative_to(root).parts:
                facts |= keys(code)
    return facts


def shipped(text: str) -> str:
    """Returns Rust code without its comments and its tests."""
    return re.sub(r"(?m)^\s*//.*\n", "", re.split(r"#\[cfg\(test\)\]\s*mod \w+ \{", text)[0])


def annotations(code: str) -> Facts:
    """Finds annotations, labels and types of Secrets. Injection lists its own without a prefix."""
    names = re.findall(r'"((?:\w+\.)?quorate\.io/(?!v1)[\w.-]*)"', code)
    for listed in re.findall(r"const (?:SETTINGS|OTHERS):[^=]*= &?\[(.*?)\];", code, re.S):
        names += [f"quorate.io/{name}" for name in re.findall(r'"(.*?)"', listed)]
    return {f"annotation {name}": {} for name in names}


def metrics(crate: str, code: str) -> Facts:
    """Finds the registered metrics, including those that a short run gives no sample."""
    names = re.findall(r'(?:\.register(?:_with_unit)?|\bMetric)\(\s*"(\w+)"', code)
    programs = ["operator", "sidecar"] if crate == "telemetry" else [crate]
    return {f"metric {program} {name}": {} for program in programs for name in names}


def keys(code: str) -> Facts:
    """Finds the keys that the plugin can print, including those that a short run leaves out."""
    facts: Facts = {}
    structs = r"derive\([^)]*\bSerialize\b([^{;]*\bstruct [^{;]*)\{\n(.*?)\n *\}"
    for head, body in re.findall(structs, code, re.S):
        for notes, name in re.findall(r"(?m)((?:^ *#\[.*\n)*)^ *(?:pub\S* )?(\w+): ", body):
            if renamed := re.search(r'rename = "(.*?)"', notes):
                name = renamed[1]
            elif "camelCase" in head:
                name = re.sub(r"_(.?)", lambda letter: letter[1].upper(), name)
            if not re.search(r"\b(skip|flatten)\b", notes):
                facts[f"key {name}"] = {}
    return facts
