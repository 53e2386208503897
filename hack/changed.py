#!/usr/bin/env python3
"""Prints cargo's options for the crates whose files differ from a commit, for `make check`.

changed.py BASE    compares the working tree with the commit where HEAD left BASE
"""

import json
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
# These affect every crate.
COMMON = {ROOT / name for name in ("Cargo.toml", "Cargo.lock", "rust-toolchain.toml")}
# All their tests need control planes.
END_TO_END = {"quorate-tests", "quorate-tour"}


def output(*command: str) -> str:
    """Returns the output of a command that must succeed."""
    return subprocess.check_output(command, cwd=ROOT, text=True)


def changed_files(base: str) -> set[Path]:
    """Returns the files that were added, changed or deleted, also those that git does not know."""
    names = output("git", "diff", "-z", "--name-only", "--no-renames", "--merge-base", base)
    names += output("git", "ls-files", "-z", "--others", "--exclude-standard")
    return {ROOT / name for name in names.split("\0") if name}


def crates_by_folder() -> dict[Path, str]:
    """Returns the names of the workspace's crates."""
    metadata = json.loads(output("cargo", "metadata", "--no-deps", "--format-version=1"))
    return {Path(one["manifest_path"]).parent: one["name"] for one in metadata["packages"]}


def owners(files: set[Path], crates: dict[Path, str]) -> set[str]:
    """Returns the innermost crate of each file."""
    if files & COMMON:
        return set(crates.values())
    folders = (next((up for up in file.parents if up in crates), None) for file in files)
    return {crates[folder] for folder in folders if folder}


def main(base: str) -> None:
    """Prints the options, and tells the user what they select."""
    names = sorted(owners(changed_files(base), crates_by_folder()) - END_TO_END)
    print(f"Crates that differ from {base}: {', '.join(names) or 'none'}", file=sys.stderr)
    print(*(f"--package={name}" for name in names))


if __name__ == "__main__":
    match sys.argv:
        case [_, base]:
            main(base)
        case _:
            sys.exit(__doc__)
