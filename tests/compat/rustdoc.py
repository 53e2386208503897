"""Runs rustdoc on the libraries of the tests' build. `cargo doc` would compile them again."""

import json
import os
import subprocess
from pathlib import Path

from facts import Json


def unstable(*command: str | Path) -> str:
    """Runs a tool with unstable options, which is safe since rust-toolchain.toml pins it."""
    return subprocess.check_output(command, env=os.environ | {"RUSTC_BOOTSTRAP": "1"}, text=True)


def of_file(name: str, file: Path, options: list[str]) -> Json:
    """Returns the JSON of the crate that begins in this file."""
    command = ["rustdoc", "--edition=2024", "--crate-type=lib", "--cap-lints=allow"]
    output = ["-Zunstable-options", "--output-format=json", "--out-dir=-"]
    return json.loads(unstable(*command, *output, f"--crate-name={name}", *options, file))


def of_crate(name: str, messages: Path) -> Json:
    """Returns the JSON of a crate, given cargo's messages of a build that contains it."""
    libraries = {
        Path(message["filenames"][-1]): message
        for message in map(json.loads, messages.read_text().splitlines())
        if message["reason"] == "compiler-artifact" and not message["executable"]
    }
    file, own = next(one for one in libraries.items() if one[1]["target"]["name"] == name)
    metadata = json.loads(
        unstable(
            "cargo",
            "metadata",
            "--locked",
            "--format-version=1",
            "--filter-platform=host-tuple",
            "--manifest-path",
            own["manifest_path"],
        )
    )
    node = next(node for node in metadata["resolve"]["nodes"] if node["id"] == own["package_id"])
    names = {dependency["pkg"]: dependency["name"] for dependency in node["deps"]}
    # A library may be built twice, for macros and for programs. The crate knows which one it uses.
    linked = unstable("rustc", "-Zls=root", file).split()
    options = [f"-Ldependency={file.parent}"]
    options += [f'--cfg=feature="{feature}"' for feature in own["features"]]
    for path, library in libraries.items():
        if library["package_id"] in names and path.stem.removeprefix("lib") in linked:
            options.append(f"--extern={names[library['package_id']]}={path}")
    return of_file(name, Path(own["target"]["src_path"]), options)
