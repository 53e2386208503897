#!/usr/bin/env python3
"""Runs a benchmark under perf, and prints what the processors did during its samples.

  profiler.py PROGRAM [ARGUMENT…]

Times are those of all processors in a mean sample, whether or not the sample waited for that work.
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
from figures import ROOT, number

# A prime, so that no timer of a program stays in step with the ticks.
TICKS_PER_SECOND = 499
PROGRAMS = {"kube-apiserver": "API server", "etcd": "etcd", "quorate-operato": "Operator",
            "quorate-sidecar": "Sidecar", "bench": "Clients"}
# A tick counts for the first stage that matches a function of its stack. Rust's programs are
# stripped, so only the kernel's functions tell their stages.
FILES = "files", r"shmem_|sys_(open|mkdir|rmdir|unlink|rename|symlink|readlink|fch|getdents|stat)"
REST = "the rest", ""
STAGES = {
    "API server": [
        ("garbage collection", r"runtime\.(gcBgMarkWorker|gcAssistAlloc|gcDrain|bgsweep|bgscavenge)"),
        ("field owners", r"managedfields|structured-merge-diff"),
        ("schema and rules", r"apiextensions-apiserver/pkg/apiserver/(schema|validation)"),
        ("watch events", r"WatchServer|watchEncoder|cacher\.\(\*(cacheWatcher|Cacher\)\.dispatch)"),
        ("JSON and protobuf", r"runtime/serializer|unstructured|/json\."),
        ("calls of etcd", r"go\.etcd\.io|grpc"),
        REST,
    ],
    "Sidecar": [FILES, REST],
    "Clients": [FILES, REST],
}


def periods(spans):
    """Returns perf's argument for the times of sorted spans. Near ones are joined, to keep it short."""
    joined = []
    for span in spans:
        if joined and span["start"] < joined[-1][1] + 1:
            joined[-1][1] = span["end"]
        else:
            joined.append([span["start"], span["end"]])
    return " ".join(f"{start:.6f},{end:.6f}" for start, end in joined)


def ticks(data, spans):
    """Yields the time, the program and the stack of each tick. A frame is a line of perf."""
    command = "perf script --show-task-events --no-inline -F comm,pid,tid,time,ip,sym,dso".split()
    script = subprocess.Popen([*command, "-i", data, "--time", periods(spans)],
                              stdout=subprocess.PIPE, text=True, errors="replace")
    programs, tick = {}, None
    for line in script.stdout:
        if line.startswith("\t"):
            tick[2].append(sys.intern(line))
        elif head := re.match(r"\s*(.*?) +(-?\d+)/(-?\d+) +([\d.]+): (.*)", line):
            # Threads may have other names than their process.
            if began := re.match(r"PERF_RECORD_COMM exec: (.*):", head[5]):
                programs[head[2]] = PROGRAMS.get(began[1])
            tick = float(head[4]), programs.get(head[2]) or ("Idle" if head[2] == "0" else "Others"), []
        elif tick:
            yield tick
            tick = None
    if script.wait():
        sys.exit("perf script failed")


def go_functions(path, offsets):
    """Returns the names of the functions at these offsets of a stripped Go program."""
    with open(path, "rb") as file:
        # The first program header is that of the headers themselves: its offset and its address.
        offset, address = struct.unpack_from("<QQ", file.read(88), 72)
    addresses = "".join(f"{at - offset + address:#x}\n" for at in offsets)
    lines = subprocess.check_output(["go", "tool", "addr2line", path], input=addresses, text=True)
    return lines.splitlines()[::2]


def functions(frames):
    """Returns the name of the function of each frame."""
    names, of_go = {}, defaultdict(dict)
    for frame in frames:
        offset, names[frame], path = re.match(r"\s*(\w+) (.*) \((.*)\)", frame).groups()
        if names[frame] == "[unknown]" and Path(path).name.startswith("kube"):
            of_go[path][frame] = int(offset, 16)
    for path, offsets in of_go.items():
        names.update(zip(offsets, go_functions(path, offsets.values())))
    return names


@cache
def rank(program, function):
    """Returns the index of the program's first stage that a function belongs to."""
    return next(index for index, (_, part) in enumerate(STAGES[program]) if re.search(part, function))


def count(spans, data):
    """Adds the ticks of each stage to the spans. These do not overlap."""
    spans.sort(key=lambda span: span["start"])
    starts, within = [span["start"] for span in spans], []
    for span in spans:
        span["ticks"] = Counter()
    for time, program, stack in ticks(data, spans):
        span = spans[bisect_right(starts, time) - 1]
        if span["start"] <= time <= span["end"] and program != "Idle":
            within.append((span, program, stack if program in STAGES else []))
    names = functions({frame for _, _, stack in within for frame in stack})
    for span, program, stack in within:
        ranks = [rank(program, names[frame]) for frame in stack]
        span["ticks"][f"{program}: {STAGES[program][min(ranks)][0]}" if ranks else program] += 1


def length(span):
    return span["end"] - span["start"]


def column(spans):
    """Returns the milliseconds of each stage in a mean sample."""
    samples = len(spans) or 1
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
                    key=lambda name: (order.index(name.split(":")[0]), REST[0] in name, name))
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
