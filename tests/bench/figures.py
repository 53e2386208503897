#!/usr/bin/env python3
"""Turns the results of `make bench` into tables and pictures, and checks the figures of all pages.

  figures.py report [FILE]   Prints the rivals' tables of target/bench/results.json, or of FILE, and
                             draws an SVG of each benchmark beside it.
  figures.py publish         Replaces docs/benchmarks/results.json by these results, which must be of
                             one run, and fills the tables and pictures of docs/benchmarks.md.
  figures.py check           Fails if these differ from the published results, or if a page has a
                             measured figure in a section that names no command.
"""

import doctest
import json
import math
import re
import sys
from html import escape
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "hack"))
from docs import ROOT, kinds, text_of, tracked

MEASURED = ROOT / "target/bench/results.json"
PUBLISHED = ROOT / "docs/benchmarks/results.json"
PAGE = ROOT / "docs/benchmarks.md"
# The marker has a regular expression for the names of the benchmarks.
SLOT = re.compile(r"(<!-- (table|grid|pictures|run): (\S+) -->\n).*?(<!-- end -->)", re.S)

UNIT = r"(?:[µm]?s|seconds|[KMG]i?B|%|×|times|(?:\w+ )?(?:a|per) second|\w*/s)(?!\w)"
QUANTITY = re.compile(rf"\d ?{UNIT}|, {UNIT} \||per second")
# These words tell a measurement from a limit or a default.
OBSERVED = re.compile(
    r"\b(?:measured|took|p50|p99|median|on average|resident|(?:times|[\d.]+ ?\S+) (?:faster|slower|sooner)"
    r"|(?:about|takes) [\d.,]+ (?:[µm]s|MiB))\b|/s \|", re.I)
COMMAND = re.compile(r"\bmake (?!test|lint|help)([a-z][\w-]*)(?: PART=([\w-]+))?")


def number(value, digits=3):
    """At most three significant digits, since no measurement here has more.

    >>> [number(value) for value in (0.256, 16.04, 999.7, 33549, None)]
    ['0.256', '16', '1,000', '33,500', '']
    """
    return "" if value is None else f"{float(f'{value:.{digits}g}'):,.10g}"


def figure(row):
    return row.get("value", row.get("p50"))


def span(low, high):
    return number(high) and (f"{number(low) or 'up'} to {number(high)}")


COLUMNS = {
    "Benchmark": lambda row: row["bench"].removeprefix("rivals-"),
    "System": lambda row: f"{row['name']} {row.get('version', '')}".strip(),
    "Result": lambda row: f"**{number(figure(row))}** {row.get('unit', '')}",
    "Range": lambda row: span(row.get("min"), row.get("max")),
    "p99, ms": lambda row: number(row.get("p99") if row.get("n") != 1 else None),
    "n": lambda row: f"{row['n']:,}" if "n" in row else "",
    "n by client": lambda row: span(row.get("client_min"), row.get("client_max")),
    "Warm-up, s": lambda row: number(row.get("warm_up_s")),
    "MiB": lambda row: number(row.get("mib", row.get("peak_mib"))),
    "Anonymous, MiB": lambda row: number(row.get("anonymous")),
    "Writes": lambda row: number(row.get("writes")),
    "Guarantees": lambda row: row.get("guarantees", ""),
}


def markdown(header: list[str], lines: list[list[str]]) -> str:
    return "".join(f"| {' | '.join(line)} |\n" for line in [header, ["---"] * len(header), *lines])


def run(rows: list[dict[str, Any]]) -> str:
    """Names the date and machine of the rows. Their commit stays in the results.

    >>> run([{"run": "2026-01-02, 0123abc, 2 cores"}, {"run": "2026-01-03, 0123abc, 2 cores"}])
    'The tables are from one run on 2026-01-02, with 2 cores.\\n'
    >>> run([{"run": "2026-01-02, 0123abc, 2 cores"}, {"run": "2026-01-02, 4567def, 2 cores"}])
    Traceback (most recent call last):
    ValueError: the results are of several commits or machines: run make bench-page
    """
    runs = sorted(row["run"].split(", ", 2) for row in rows if "run" in row)
    if len({(commit, machine) for _, commit, machine in runs}) != 1:
        raise ValueError("the results are of several commits or machines: run make bench-page")
    return f"The tables are from one run on {runs[0][0]}, with {runs[0][2]}.\n"


def table(rows):
    """A line for each result. A system's guarantees stand only in its first line."""
    first = {row["name"]: row for row in reversed(rows)}
    rows = [row if first[row["name"]] is row else row | {"guarantees": ""} for row in rows]
    columns = {name: cell for name, cell in COLUMNS.items() if any(map(cell, rows))}
    lines = [[of(row) for of in columns.values()] for row in rows]
    return markdown([*columns], lines)


def grid(rows: list[dict[str, Any]]) -> str:
    """A line for each benchmark, by rising size, and a column for each system.

    >>> print(grid([{"bench": "b-10", "name": "x", "unit": "ms", "p50": 2, "p99": 3},
    ...             {"bench": "b-9", "name": "y", "unit": "ms", "value": 1}]), end="")
    | Result (p99, ms) | x | y |
    | --- | --- | --- |
    | b-9, ms |  | **1** |
    | b-10, ms | **2** (3) |  |
    """
    systems = [*dict.fromkeys(row["name"] for row in rows)]
    cells: dict[str, dict[str, str]] = {}
    for row in sorted(rows, key=lambda row: re.sub(r"\d+", lambda n: n[0].zfill(9), row["bench"])):
        p99 = COLUMNS["p99, ms"](row)
        line = cells.setdefault(f"{row['bench']}, {row['unit']}", {})
        line[row["name"]] = f"**{number(figure(row))}**" + (p99 and f" ({p99})")
    lines = [[bench, *(line.get(name, "") for name in systems)] for bench, line in cells.items()]
    return markdown(["Result (p99, ms)", *systems], lines)


def picture(bench, rows):
    """A dot for each system and a line for its range. Systems differ by orders of magnitude, so the
    scale is logarithmic, on which bars would have no base."""
    rows = [row for row in rows if figure(row)]
    ranges = [(row.get("min", figure(row)), row.get("max", figure(row))) for row in rows]
    powers = [math.log10(end) for ends in ranges for end in ends if end] or [0]
    low, high, bottom = math.floor(min(powers)), math.floor(max(powers)) + 1, 44 + 26 * len(rows)

    def x(value):
        return round(190 + 390 * (math.log10(max(value, 10 ** low)) - low) / (high - low))

    def text(left, top, anchor, words):
        return f'<text x="{left}" y="{top}" text-anchor="{anchor}">{escape(words)}</text>'

    unit = rows[0].get("unit", "") if rows else ""
    better = "more" if unit.endswith("/s") else "less"
    parts = [text(12, 22, "start", f"{bench}: {unit}, logarithmic; {better} is better")]
    for tick in (10 ** power for power in range(low, high + 1)):
        parts += [f'<path d="M{x(tick)} 36V{bottom}" stroke="#ddd"/>',
                  text(x(tick), bottom + 16, "middle", number(tick))]
    for index, (row, (least, most)) in enumerate(zip(rows, ranges)):
        y, colour = 53 + 26 * index, "#0b62c4" if row["name"].startswith("quorate") else "#777"
        parts += [text(178, y + 4, "end", row["name"]), text(660, y + 4, "end", number(figure(row))),
                  f'<path d="M{x(least)} {y}H{x(most)}" stroke="{colour}" stroke-width="2"/>',
                  f'<circle cx="{x(figure(row))}" cy="{y}" r="5" fill="{colour}"/>']
    return "\n".join([
        f'<svg xmlns="http://www.w3.org/2000/svg" width="672" height="{bottom + 28}" '
        'font-family="sans-serif" font-size="13">',
        '<rect width="100%" height="100%" fill="#fff"/>', *parts, "</svg>\n"])


def read(path):
    """Returns the rows of each benchmark."""
    benches = {}
    for row in json.loads(path.read_text()) if path.exists() else ():
        benches.setdefault(row["bench"], []).append(row)
    return benches


def generated(benches):
    """Returns the texts of the page and its pictures, by their paths."""
    files = {}

    def fill(slot):
        chosen = {name: rows for name, rows in benches.items() if re.fullmatch(slot[3], name)}
        layout = {"grid": grid, "run": run}.get(slot[2], table)
        body = layout(sum(chosen.values(), [])) if chosen else "No run is published.\n"
        for name, rows in chosen.items() if slot[2] == "pictures" else ():
            files[PUBLISHED.with_name(f"{name}.svg")] = picture(name, rows)
            body += f"\n![{name}](benchmarks/{name}.svg)\n"
        return f"{slot[1]}\n{body}\n{slot[4]}"

    files[PAGE] = SLOT.sub(fill, PAGE.read_text(encoding="utf-8"))
    return files


def is_command(goal, part):
    rule = re.search(rf"^{goal}:.*", text_of("Makefile"), re.M)
    return rule and re.search(rf"\b{part}\b", rule[0] + text_of("tests/bench/src/main.rs"))


def unsourced(page):
    r"""Returns the first lines of the paragraphs and tables that have a measured figure, in sections
    with neither a command that exists nor a link to the benchmarks.

    >>> unsourced("# A\n\nA change took\n16 ms.\n\n# B\n\n`make bench`")
    [3]
    >>> unsourced("| Queue, messages/s |\n|---|\n| 90 |\n\n`make bench PART=typo`")
    [1]
    >>> unsourced("A change took 16 ms:\n\n    make bench PART=pods\n\n# B\n\nThe limit is 1 MiB.")
    []
    """
    lines, sections, before = page.split("\n"), [[]], "blank"
    for index, (line, kind) in enumerate(zip(lines, kinds(lines)), 1):
        if kind == "prose" and line.startswith("#"):
            sections.append([])
        if kind != before or not sections[-1] or line.startswith("- "):
            sections[-1].append([index, kind, ""])
        sections[-1][-1][2] += line.strip() + " "
        before = kind
    found = []
    for blocks in sections:
        whole = "".join(text for _, _, text in blocks)
        if "benchmarks.md#" not in whole and not any(is_command(*of) for of in COMMAND.findall(whole)):
            found += [index for index, kind, text in blocks
                      if kind != "code" and QUANTITY.search(text) and OBSERVED.search(text)]
    return found


def check():
    problems = [f"{name}:{line}: name the command that measures this, such as `make bench PART=pods`"
                for name in tracked() if name.endswith(".md") for line in unsourced(text_of(name))]
    problems += [f"{path.relative_to(ROOT)} differs from the results: "
                 "run tests/bench/figures.py publish"
                 for path, text in generated(read(PUBLISHED)).items()
                 if not path.exists() or path.read_text(encoding="utf-8") != text]
    print("\n".join(problems) or "figures: ok")
    return 1 if problems or doctest.testmod().failed else 0


def report(path=MEASURED):
    for bench, rows in read(path).items():
        path.with_name(f"{bench}.svg").write_text(picture(bench, rows), encoding="utf-8")
        if bench.startswith("rivals-"):
            print(table(rows))
    print(path.with_name("*.svg"))


def publish():
    benches = read(MEASURED)
    rows = ",\n".join(json.dumps(row) for rows in benches.values() for row in rows)
    for path, text in {PUBLISHED: f"[\n{rows}\n]\n", **generated(benches)}.items():
        path.write_text(text, encoding="utf-8")


if __name__ == "__main__":
    task = {"report": report, "publish": publish, "check": check}.get("".join(sys.argv[1:2]))
    sys.exit(task(*map(Path, sys.argv[2:])) if task else __doc__)
