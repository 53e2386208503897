#!/usr/bin/env python3
"""Prints the licence notices of the code in operator, sidecar and plugin. Compiles nothing."""

import json
import re
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PROGRAMS = ["quorate-operator", "quorate-sidecar", "quorate-cli"]
TARGETS = [
    "x86_64-unknown-linux-gnu",
    "aarch64-unknown-linux-gnu",
    "x86_64-apple-darwin",
    "aarch64-apple-darwin",
    "x86_64-pc-windows-msvc",
]
NOTICE = re.compile(r"(licen[cs]e|copying|copyright|notice)(?!.*\.rs$)", re.IGNORECASE)
HEADER = """Quorate's programs contain the following software of others. Where a licence offers a
choice, all its texts are listed. The source of each crate is at https://crates.io/crates/NAME.

The programs for Linux are linked statically with the GNU C Library (LGPL-2.1-or-later), whose
source is at https://sourceware.org/glibc and in the distribution's source package `glibc`. To link
them with another version, build Quorate's source with hack/release/build.sh.
"""


def run(*command):
    return subprocess.check_output(command, cwd=ROOT, encoding="utf-8").strip()


def crates():
    """Returns the linked crates. Only `cargo tree` leaves out those of unused features."""
    chosen = [f"--package={name}" for name in PROGRAMS] + [f"--target={name}" for name in TARGETS]
    tree = run("cargo", "tree", "--locked", "-e=normal,no-proc-macro", "--prefix=none", *chosen)
    linked = set(re.findall(r"^(\S+) v(\S+)", tree, re.MULTILINE))
    known = json.loads(run("cargo", "metadata", "--locked", "--format-version=1"))["packages"]
    return [one for one in known if one["source"] and (one["name"], one["version"]) in linked]


def components():
    """Yields the title of each component, with its licence files."""
    standard = Path(run("rustc", "--print=sysroot"), "share/doc/rust/licenses")
    yield "Rust's standard library, by The Rust Project Developers", [
        standard / f"{name}.txt" for name in ["MIT", "Apache-2.0", "Unicode-3.0"]
    ]
    yield "The dashboard's libraries", [ROOT / "cli/web/vendor/LICENSES.txt"]
    if sys.platform == "linux":
        version = run("dpkg-query", "--show", "--showformat=${Version} ", "libc6-dev").split()[0]
        yield f"GNU C Library {version}", [
            Path("/usr/share/doc/libc6/copyright"),
            Path("/usr/share/common-licenses/LGPL-2.1"),
        ]
    for crate in crates():
        title = "{name} {version} ({license})".format(**crate)
        found = Path(crate["manifest_path"]).parent.rglob("*")
        files = sorted(file for file in found if NOTICE.match(file.name) and file.is_file())
        if not files:
            # Some crates are published without their licence file.
            title += ", by " + (", ".join(crate["authors"]) or crate["repository"])
            names = re.split(" OR | AND |/", crate["license"])
            files = [standard / f"{name}.txt" for name in names]
        yield title, files


def main():
    notices = {}
    for title, files in components():
        for file in files:
            text = file.read_text(encoding="utf-8", errors="replace").strip("\n")
            # Many copies differ in white space only.
            notices.setdefault(" ".join(text.split()), (text, set()))[1].add(title)
    sys.stdout.reconfigure(encoding="utf-8", newline="\n")
    print(HEADER)
    for text, titles in notices.values():
        print("=" * 80, *sorted(titles), "-" * 80, text, "", sep="\n")


if __name__ == "__main__":
    main()
