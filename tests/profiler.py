#!/usr/bin/env python3
"""Runs a benchmark under perf, and prints what the processors did during its samples.

  profiler.py PROGRAM [ARGUMENT…]

The tables are also written to target/bench/profile-NAME.md. This needs perf (Debian: linux-perf),
Go, and the right to profile all processors, which root has.
"""

import json
import os
import re
import shutil
import struct
import subprocess
import sys
import tempfile
from bisect import bisect_right
from collections import Counter, defaultdict
from functools import cache
from pathlib import Path

sys.dont_write_bytecode = True
from docs import ROOT
from figures import number

# A prime, so that no timer of a program stays in step with the ticks.
TICKS_PER_SECOND = 499
PROGRAMS = {"kube-apiserver": "API server", "etcd": "etcd", "quorate-operato": "Operator",
            "quorate-sidecar": "Sidecar", "bench": "Clients"}
# A tick counts for the first stage that matches a function of its stack. Rust's programs are
# stripped, so only the kernel's functions tell their stages.
FILES = "files", r"__x64_sys_(open|mkdir|rmdir|unlink|rename|symlink|readlink|fch|getdents|stat|new)"
STAGES = {
    "API server": [
        ("garbage collection", r"runtime\.(gcBgMarkWorker|gcAssistAlloc|gcDrain|bgsweep|bgscavenge)"),
        ("field owners", r"managedfields|structured-merge-diff"),
        ("schema and rules", r"apiextensions-apiserver/pkg/apiserver/(schema|validation)"),
        ("watch events", r"WatchServer|watchEncoder|cacher\.\(\*(cacheWatcher|Cacher\)\.dispatch)"),
        ("JSON and protobuf", r"runtime/serializer|unstructured|/json\."),
        ("calls of etcd", r"etcd3|go\.etcd\.io|grpc"),
    ],
    "Sidecar": [FILES],
    "Clients": [(FILES[0], FILES[1] + "|shmem_")],
}


def ticks(data):
    """Yields the time, the program and the stack of each tick. A frame is address, name and file."""
    fields = "comm,pid,tid,time,ip,sym,dso"
    script = subprocess.Popen(["perf", "script", "--show-task-events", "--no-inline", "-F", fields, "-i", data],
                              stdout=subprocess.PIPE, text=True, errors="replace")
    programs, tick = {}, None
    for line in script.stdout:
        if line.startswith("\t"):
            tick[2].append(line)
        elif head := re.match(r"\s*(.*?) +(\d+)/(\d+) +([\d.]+): (.*)", line):
            # Threads may have other names than their process.
            if began := re.match(r"PERF_RECORD_COMM exec: (.*):", head[5]):
                programs[head[2]] = PROGRAMS.get(began[1])
            tick = float(head[4]), programs.get(head[2]) or ("Idle" if head[2] == "0" else "Others"), []
        elif tick:
            yield tick
            tick = None
    if script.wait():
        sys.exit("perf script failed")


@cache
def go_functions(path):
    """Returns a function from an offset in a stripped Go program to the name of its function."""
    tool = subprocess.Popen(["go", "tool", "addr2line", path], stdin=subprocess.PIPE,
                            stdout=subprocess.PIPE, text=True)
    with open(path, "rb") as file:
        # The first program header is that of the headers themselves: its offset and its address.
        offset, address = struct.unpack_from("<QQ", file.read(88), 72)

    def name(at):
        print(hex(at - offset + address), file=tool.stdin, flush=True)
        return [tool.stdout.readline(), tool.stdout.readline()][0]
    return name


@cache
def rank(program, frame):
    """Returns the index of the first stage of the program that a frame belongs to."""
    address, name, path = re.match(r"\s*(\w+) (.*) \((.*)\)", frame).groups()
    if name == "[unknown]" and Path(path).name.startswith("kube"):
        name = go_functions(path)(int(address, 16))
    stages = STAGES[program]
    return next((index for index, (_, part) in enumerate(stages) if re.search(part, name)), len(stages))


def stage(program, stack):
    if program not in STAGES:
        return program
    names = [name for name, _ in STAGES[program]] + ["the rest"]
    return f"{program}: {names[min((rank(program, frame) for frame in stack), default=-1)]}"


def count(spans, data):
    """Adds the ticks of each stage to the spans. These do not overlap."""
    spans.sort(key=lambda span: span["start"])
    starts = [span["start"] for span in spans]
    for span in spans:
        span["ticks"] = Counter()
    for time, program, stack in ticks(data):
        span = spans[bisect_right(starts, time) - 1]
        if span["start"] <= time <= span["end"] and program != "Idle":
            span["ticks"][stage(program, stack)] += 1


def length(span):
    return span["end"] - span["start"]


def column(spans):
    """Returns the milliseconds of each stage in a mean sample."""
    samples = sum(span["count"] for span in spans) or 1
    all_ticks = sum((span["ticks"] for span in spans), Counter())
    cells = {name: 1e3 * found / TICKS_PER_SECOND / samples for name, found in all_ticks.items()}
    return cells | {"**All CPU time**": sum(cells.values()),
                    "**Elapsed**": 1e3 * sum(map(length, spans)) / samples}


def table(rows):
    columns = {name: column(spans) for name, spans in rows.items()}
    if len(many := rows.get("quorate", ())) >= 100:
        columns["quorate, slowest 5 %"] = column(sorted(many, key=length)[-len(many) // 20:])
    order = [*PROGRAMS.values(), "Others", "**All CPU time**", "**Elapsed**"]
    stages = sorted({name for cells in columns.values() for name in cells},
                    key=lambda name: (order.index(name.split(":")[0]), "the rest" in name, name))
    lines = [["ms", *columns], ["---"] * (len(columns) + 1)]
    lines += [[name, *(number(cells.get(name), 2) for cells in columns.values())] for name in stages]
    return "".join(f"| {' | '.join(line)} |\n" for line in lines)


def main(command):
    if not shutil.which("perf"):
        return "missing: perf (Debian: linux-perf)"
    # In memory, since writes to the disk would delay those of etcd.
    with tempfile.TemporaryDirectory(dir="/dev/shm") as folder:
        data, noted = f"{folder}/perf.data", Path(folder, "spans")
        record = f"perf record -a -g -B -N -e cpu-clock -k realtime -F {TICKS_PER_SECOND} -o {data} --"
        status = subprocess.call(record.split() + command, env=os.environ | {"QUORATE_SPANS": str(noted)})
        if not noted.exists():
            return status or "This benchmark marks no samples for a profile."
        spans = [json.loads(line) for line in noted.read_text().splitlines()]
        count(spans, data)
    benches = defaultdict(lambda: defaultdict(list))
    for span in spans:
        benches[span["bench"]][span["name"]].append(span)
    (ROOT / "target/bench").mkdir(parents=True, exist_ok=True)
    for bench, rows in benches.items():
        print(f"\n{bench}\n\n{table(rows)}")
        (ROOT / f"target/bench/profile-{bench}.md").write_text(table(rows), encoding="utf-8")
    return status


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]) if sys.argv[1:] else __doc__)
