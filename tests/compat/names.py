"""The names that users' scripts and manifests rely on: conditions, variables and roles."""

import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

from facts import Facts
from sources import shipped

HELM = Path(__file__).resolve().parents[2] / "hack/helm.sh"
WORD = r'"([A-Z][a-z]\w+)"'
# The subject, the files, and the parts of their code in which each such word belongs to it.
CONDITIONS = (
    ("DistributedConfig reason", "libs/judge/src/reason.rs", r"=> .*"),
    ("DistributedConfig reason", "libs/resolve/src/problem.rs", r"(?s)fn reason\(.*?\n    \}"),
    (
        "DistributedConfig condition",
        "libs/judge/src/status/**/*.rs",
        r"const \w*CONDITIONS?:[^=]*=[^;]*",
    ),
    ("DistributedConfig condition", "libs/judge/src/status/mod.rs", r'\("\w+", (?:\*|Some\()'),
    ("ClusterQuorum reason", "operator/src/clusters/**/*.rs", r'\(\s*(?:true|false),\s*"\w+"'),
    ("ClusterQuorum condition", "operator/src/clusters/**/*.rs", r"let conditions = \[[^;]*"),
)


def code_of(root: Path, pattern: str) -> Iterator[tuple[Path, str]]:
    """Yields the files that match, each with its code."""
    for file in root.glob(pattern):
        if file.name != "tests.rs":
            yield file.relative_to(root), shipped(file.read_text())


def conditions(root: Path) -> Facts:
    """Finds the types and reasons of conditions."""
    return {
        f"{subject} {word}": {}
        for subject, files, part in CONDITIONS
        for _, code in code_of(root, files)
        for word in re.findall(WORD, "".join(re.findall(part, code)))
    }


def variables(root: Path) -> Facts:
    """Finds the variables that hooks, checks and the commands of `lock run` get."""
    facts: Facts = {}
    for crate in ("cli", "sidecar"):
        for file, code in code_of(root, f"{crate}/src/**/*.rs"):
            receiver = "lock run" if "lock" in str(file) else "hook"
            for name in re.findall(r'\(\s*"(QUORATE_\w+)",', code):
                facts[f"variable {crate} {receiver} {name}"] = {}
    return facts


def roles(chart: Path) -> Facts:
    """Finds the roles of an installation with the default values and the webhook."""
    helm = subprocess.check_output([HELM], text=True).strip()
    options = ["--kube-version=1.35.0", "--skip-tests"]
    text = subprocess.check_output([helm, "template", "quorate", chart, *options], text=True)
    found = re.findall(r"(?m)^kind: (\w*Role)\nmetadata:\n  name: (\S+)", text)
    return {f"role {kind} {name}": {} for kind, name in found}


def of_checkout(root: Path) -> Facts:
    """Returns all these names."""
    return conditions(root) | variables(root) | roles(root / "charts/quorate")
