"""What a release's manual shows of the crate quorate-coordination: its examples, and some names."""

import json
import os
import re
import subprocess
import tempfile
from pathlib import Path

from facts import Facts

ROOT = Path(__file__).resolve().parents[2]
CRATE = "quorate_coordination"
EXAMPLES = "libs/coordination/examples/"
PAGES = ("libs/coordination/README.md", "docs/coordination")


def git(*arguments: str) -> str:
    """Runs git in this checkout."""
    return subprocess.check_output(["git", *arguments], cwd=ROOT, text=True)


def libraries(messages: Path) -> list[str]:
    """Returns the compiler's options for the crate and its dependencies in the tests' build."""
    built = {
        Path(message["filenames"][-1]): message["target"]["name"]
        for message in map(json.loads, messages.read_text().splitlines())
        if message["reason"] == "compiler-artifact" and not message["executable"]
    }
    own = next(file for file, name in built.items() if name == CRATE)
    # A library may be built twice, for macros and for programs. The crate knows which one it uses.
    # The unstable option is safe, since rust-toolchain.toml pins the compiler.
    unstable = os.environ | {"RUSTC_BOOTSTRAP": "1"}
    linked = subprocess.check_output(["rustc", "-Zls=root", own], env=unstable, text=True).split()
    used = [file for file in built if file == own or file.stem.removeprefix("lib") in linked]
    folders = [f"-Ldependency={file.parent}" for file in built]
    return [*folders, *(f"--extern={built[file]}={file}" for file in used)]


def complaints(tool: list[str], code: str, options: list[str]) -> str:
    """Returns the errors of rustc or rustdoc for a program."""
    with tempfile.TemporaryDirectory() as folder:
        command = [*tool, "--edition=2024", f"--out-dir={folder}", *options, "-"]
        done = subprocess.run(command, input=code, capture_output=True, text=True, check=False)
    return done.stderr if done.returncode else ""


def of_examples(examples: dict[str, str], options: list[str]) -> Facts:
    """Describes each program by the errors that the compiler finds in it."""
    check = ["rustc", "--emit=metadata", "--cap-lints=allow", "--error-format=short"]
    return {
        f"rust {name}": {"errors": complaints(check, code, options)}
        for name, code in examples.items()
    }


def of_names(pages: str, options: list[str]) -> Facts:
    """Finds the names such as `Lock::scope` that the pages show, and that the crate has."""
    names = set(re.findall(r"`([A-Z]\w+::\w+)`", pages))
    # Unlike code, a link needs no type arguments, and can name a method, a field or a variant.
    links = "".join(f"//! [`{name}`]\n" for name in names)
    check = ["rustdoc", "--deny=rustdoc::broken_intra_doc_links", "--error-format=short"]
    errors = complaints(check, f"{links}pub use {CRATE}::*;", options)
    missing = set(re.findall(r"unresolved link to `(.*?)`", errors))
    if errors and not missing:
        raise RuntimeError(errors)
    return {f"rust {name}": {} for name in names - missing}


def of_manual(release: str, messages: Path) -> Facts:
    """Describes how much of a release's manual holds for this checkout's crate."""
    options = libraries(messages)
    files = git("ls-tree", "--name-only", release, EXAMPLES).split()
    examples = {Path(file).name: git("show", f"{release}:{file}") for file in files}
    pages = git("grep", "-h", "::", release, "--", *PAGES)
    return of_examples(examples, options) | of_names(pages, options)
