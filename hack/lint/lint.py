"""Lints the Python, shell, Go, Java and JavaScript files in the working directory.

The files in exempt.txt are left out. `make lint-scripts` runs this with its tools.
"""

import re
import subprocess
import sys
from collections import defaultdict
from collections.abc import Callable, Iterator
from pathlib import Path

HERE = Path(__file__).resolve().parent
EXEMPT = Path("hack/lint/exempt.txt")

Linter = Callable[[list[Path]], Iterator[str]]


def output(*command: str | Path) -> str:
    """Returns the output of a command that must succeed."""
    return subprocess.check_output(command, text=True).strip()


def complaints(*command: str | Path, folder: Path = Path()) -> Iterator[str]:
    """Yields the output of a command if it fails."""
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    if done.returncode:
        yield f"{command[0]} failed:\n{done.stdout}{done.stderr}"


def by_folder(files: list[Path]) -> dict[Path, list[Path]]:
    """Groups files by their folder."""
    folders = defaultdict(list)
    for file in files:
        folders[file.parent].append(file)
    return folders


def python(files: list[Path]) -> Iterator[str]:
    """Runs ruff on all files, and mypy on those that are not tests."""
    yield from complaints("ruff", "check", "--no-cache", *files)
    yield from complaints("ruff", "format", "--no-cache", "--check", *files)
    sources = [file for file in files if not file.name.startswith(("test_", "conftest."))]
    mypy = ["mypy", "--strict", "--follow-imports=silent", "--cache-dir=target/mypy"]
    # Scripts in different folders may have the same module name.
    for group in by_folder(sources).values():
        yield from complaints(*mypy, *group)


def shell(files: list[Path]) -> Iterator[str]:
    """Runs ShellCheck."""
    program = output(HERE.parent / "debian.sh", "shellcheck")
    yield from complaints(program, "--external-sources", "--source-path=SCRIPTDIR", *files)


def go(files: list[Path]) -> Iterator[str]:
    """Runs gofmt, and go vet on the packages of the files."""
    yield from (f"{name}: run gofmt -w" for name in output("gofmt", "-l", *files).splitlines())
    for folder, group in by_folder(files).items():
        in_module = any((parent / "go.mod").exists() for parent in group[0].parents)
        for target in ["."] if in_module else [file.name for file in group]:
            yield from complaints("env", "CGO_ENABLED=0", "go", "vet", target, folder=folder)


def java(files: list[Path]) -> Iterator[str]:
    """Runs Checkstyle."""
    yield from complaints(HERE / "checkstyle.sh", *files)


def javascript(files: list[Path]) -> Iterator[str]:
    """Runs ESLint."""
    yield from complaints(HERE / "eslint.sh", *files)


def linter_of(file: Path) -> Linter | None:
    """Chooses by the file's extension, or else by its first line."""
    if not file.suffix:
        first = file.read_bytes().partition(b"\n")[0]
        if re.match(rb"#!.*\b(ba)?sh\b", first):
            return shell
        return python if re.match(rb"#!.*python", first) else None
    if file.suffix in (".js", ".mjs", ".cjs"):
        return javascript
    return {".py": python, ".sh": shell, ".go": go, ".java": java}.get(file.suffix)


def problems() -> Iterator[str]:
    """Yields what the linters find in the files that git knows or would add."""
    names = output("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard")
    files = {Path(name) for name in names.split("\0") if Path(name).is_file()}
    exempt = {Path(line) for line in EXEMPT.read_text().splitlines() if not line.startswith("#")}
    for gone in sorted(exempt - files):
        yield f"{EXEMPT}: {gone} does not exist: write its new path, or delete the line"
    work = defaultdict(list)
    for file in sorted(files - exempt):
        if linter := linter_of(file):
            work[linter].append(file)
    for linter, group in work.items():
        yield from linter(group)


if __name__ == "__main__":
    sys.exit("\n".join(problems()) or None)
