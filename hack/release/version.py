#!/usr/bin/env python3
"""Sets Quorate's version in the crates, the chart, the clients, and the pages that name it.

version.py 1.2.3    sets this version
version.py next     sets the next minor version, as recording a release does
version.py          prints the version
"""

import re
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# The files, as git selects them, and what precedes the version in a line of them.
PLACES = (
    (("*Cargo.toml", "sdk/python/pyproject.toml"), r'^(?:quorate-.*)?version = "'),
    (("sdk/java/pom.xml", "docs/coordination/java.md"), r"quorate-client</artifactId>\s*<version>"),
    (("Cargo.lock",), r'^name = "quorate-.*"\nversion = "'),
    (("charts/quorate/Chart.yaml",), r"^(?:version|appVersion): "),
    (("*Containerfile",), r"VERSION="),
    (("docs/reference/releases.md",), r"^"),
    (
        ("*Containerfile", "*.md", "tests/injection", ":!CHANGELOG.md"),
        r"quorate\S*[-:]|@refs/tags/v",
    ),
)


def current() -> str:
    """Returns the chart's version."""
    chart = (ROOT / "charts/quorate/Chart.yaml").read_text()
    return str(re.findall(r"(?m)^version: (.*)", chart)[0])


def next_minor(version: str) -> str:
    """Returns the minor version that follows."""
    major, minor, _ = version.split(".", 2)
    return f"{major}.{int(minor) + 1}.0"


def replace(old: str, new: str) -> None:
    """Replaces the version in all its places."""
    for paths, before in PLACES:
        listed = subprocess.check_output(["git", "ls-files", "--", *paths], cwd=ROOT, text=True)
        pattern = re.compile(rf"(?m)({before}){re.escape(old)}\b")
        for file in (ROOT / name for name in listed.splitlines()):
            text, count = pattern.subn(rf"\g<1>{new}", file.read_text())
            if count:
                file.write_text(text)


if __name__ == "__main__":
    match sys.argv[1:]:
        case []:
            print(current())
        case ["next"]:
            replace(current(), next_minor(current()))
        case [version] if re.fullmatch(r"\d+\.\d+\.\d+(-[\w.]+)?", version):
            replace(current(), version)
        case _:
            sys.exit(__doc__)
