"""Reads files as applications do, and prints what they get.

    read.py READER <paths      a line of JSON for each path; ../README.md describes it

PyYAML, ruamel.yaml, python-dotenv, configparser, tomllib and json are libraries of Python. sh, bash
and jq are programs, each started once for all files.
"""

import configparser
import datetime
import io
import json
import subprocess
import sys
import tomllib

import dotenv
import ruamel.yaml
import yaml

# Each file has a subshell, which prints its variables. An empty record ends them.
SHELL = r"""
while IFS= read -r file; do
  (set -a; . "$file"; exec /usr/bin/env -0) || printf '=status %s\0' $?
  printf '\0'
done
"""
# Variables that shells set themselves.
OWN = {"PWD", "OLDPWD", "SHLVL", "_"}

JQ = r"""
def typed:
  if type == "object" then {map: [keys_unsorted[] as $key | [{s: $key}, (.[$key] | typed)]]}
  elif type == "array" then {list: map(typed)}
  elif type == "string" then {s: .}
  elif type == "number" then {n: tostring}
  elif type == "boolean" then {b: .}
  else {null: true} end;
typed
"""


def typed(value):
    match value:
        case None:
            return {"null": True}
        case bool():
            return {"b": value}
        case int():
            return {"i": str(value)}
        case float():
            return {"f": repr(value)}
        case str():
            return {"s": value}
        case list():
            return {"list": [typed(item) for item in value]}
        case dict():
            return {"map": [[typed(key), typed(member)] for key, member in value.items()]}
        case datetime.date() | datetime.time():
            return {"date": value.isoformat()}
        case _:
            return {"other": f"{type(value).__name__} {value}"}


def each(load):
    """Makes a reader of many files from a function that reads one."""
    def read(paths):
        for path in paths:
            try:
                yield typed(load(path))
            except Exception as error:
                yield {"error": f"{type(error).__name__}: {error}"}
    return read


def with_bytes(load):
    def read(path):
        with open(path, "rb") as file:
            return load(file)
    return each(read)


def shell(program):
    def read(paths):
        paths = "".join(path + "\n" for path in paths)
        output = subprocess.run([program, "-c", SHELL], input=paths.encode(), env={},
                                capture_output=True).stdout
        variables = {}
        for record in output.decode(errors="backslashreplace").split("\0")[:-1]:
            if record:
                name, _, value = record.partition("=")
                variables[name] = value
                continue
            # Only the record of an error has no name.
            yield {"error": variables[""]} if "" in variables else typed(
                {name: value for name, value in variables.items() if name not in OWN})
            variables = {}
    return read


def jq(paths):
    while paths:
        run = subprocess.run(["jq", "--compact-output", "--ascii-output", JQ, *paths],
                             capture_output=True, text=True)
        read = run.stdout.splitlines()
        yield from map(json.loads, read)
        paths = paths[len(read):]
        # jq ends at the first file that it cannot read.
        if paths:
            yield {"error": run.stderr}
            paths = paths[1:]


def ini(path: str) -> dict[str, str | None]:
    parser = configparser.ConfigParser(allow_no_value=True, interpolation=None)
    parser.read(path, "utf-8")
    return {f"{name}/{key}": value for name in parser for key, value in parser[name].items()}


READERS = {
    "configparser": each(ini),
    "PyYAML": with_bytes(yaml.safe_load),
    "PyYAML-libyaml": with_bytes(lambda file: yaml.load(file, yaml.CSafeLoader)),
    "ruamel.yaml": with_bytes(lambda file: ruamel.yaml.YAML(typ="safe", pure=True).load(file)),
    "python-json": with_bytes(json.load),
    "tomllib": with_bytes(tomllib.load),
    "python-dotenv": each(lambda path: dict(dotenv.dotenv_values(path))),
    "sh": shell("/bin/sh"),
    "bash": shell("/bin/bash"),
    "jq": jq,
}

if __name__ == "__main__":
    # Text in UTF-8 on any machine. splitlines would also split at other characters.
    paths = io.TextIOWrapper(sys.stdin.buffer, "utf-8").read().split("\n")[:-1]
    for result in READERS[sys.argv[1]](paths):
        print(json.dumps(result))
