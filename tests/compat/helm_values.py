"""The values that Helm stores with a release, and passes to the next chart at an upgrade.

`helm_values.py BUILD FILE` installs the chart with each document of values.yaml, and saves what
Helm has stored.
"""

import json
import subprocess
import sys
from collections.abc import Iterator
from copy import deepcopy
from functools import cache
from pathlib import Path

import yaml
from cluster import expect, kubectl
from facts import Json
from workloads import ROOT, SYSTEM

CHART = ROOT / "charts/quorate"


@cache
def program() -> str:
    """Returns the path of Helm."""
    return subprocess.check_output([ROOT / "hack/helm.sh"], text=True).strip()


def helm(*arguments: str | Path, values: Json = None) -> str:
    """Runs Helm, with the values as its input."""
    return subprocess.check_output([program(), *arguments], input=json.dumps(values), text=True)


def rendered(chart: Path, values: Json) -> set[str]:
    """Returns the documents that Helm renders."""
    options = ["--kube-version=1.37.0", "--skip-tests", "--values=-"]
    return set(helm("template", "quorate", chart, *options, values=values).split("\n---\n"))


def paths(values: Json) -> Iterator[list[str]]:
    """Yields the path of each single value."""
    for key, value in values.items():
        below = paths(value) if isinstance(value, dict) and value else iter([[]])
        yield from ([key, *path] for path in below)


def without(values: Json, path: list[str]) -> Json:
    """Returns the values less one, and less the mappings that held nothing else."""
    rest = deepcopy(values)
    key, *below = path
    if below:
        rest[key] = without(rest[key], below)
    if not below or not rest[key]:
        del rest[key]
    return rest


def ignored(chart: Path, values: Json) -> list[str]:
    """Returns the values that make no difference to what Helm renders."""
    with_all = rendered(chart, values)
    same = (path for path in paths(values) if rendered(chart, without(values, path)) == with_all)
    return [".".join(path) for path in same]


def replay(file: Path) -> None:
    """Ends the run unless this checkout's chart accepts each stored value, and uses it."""
    for values in json.loads(file.read_text()):
        expect(f"the ignored values of {file.parent.name}", ignored(CHART, values), [])


def record(file: Path) -> None:
    """Saves the stored values of each Helm release."""
    kubectl("create", "--filename", ROOT / "tests/it/chart/prerequisites.yaml")
    kubectl("wait", "crd", "--all", "--for=condition=Established", "--timeout=2m")
    release = ["quorate", str(CHART), f"--namespace={SYSTEM}", "--create-namespace"]
    stored = []
    for values in yaml.safe_load_all(Path(__file__).with_name("values.yaml").read_text()):
        helm("upgrade", "--install", *release, "--values=-", values=values)
        stored.append(json.loads(helm("get", "values", "quorate", "-n", SYSTEM, "-ojson")))
    file.write_text(json.dumps(stored, indent=1, sort_keys=True) + "\n")


if __name__ == "__main__":
    record(Path(sys.argv[2]))
