#!/usr/bin/env python3
"""Runs a selection of the end-to-end tests on the API servers of other Kubernetes versions, and
prints a table of the results. `make test-versions` builds the tests first.

    versions.py MESSAGES VERSION…     MESSAGES is cargo's list of test programs, for hack/suite
"""

import json
import os
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
# The columns, with the starts of their tests' names.
COLUMNS = {
    "Chart": ["chart::install::upgrades_keep_settings"],
    "Webhook": ["injection::webhook::"],
    "Injection policy": ["injection::policy_and_plugin"],
    "Security policies": ["policies::"],
    "Protection": ["protection::"],
    "Rollouts": ["rollouts::a_canary_advances", "rollouts::no_pod_reads_a_revision"],
    "Locks, counters, queues": [
        "local_api::two_pods_compete",
        "local_api::a_repeated_count",
        "local_api::receipts_fence",
    ],
}
# The first minor version that has a feature.
SINCE = {"Injection policy": 36}


def run(messages, version, names):
    """Returns whether each test has passed, by its name."""
    server = subprocess.check_output([ROOT / "tests/cluster/apiserver.sh", version], text=True)
    report = ROOT / f"target/suite/kubernetes-{version}.json"
    report.unlink(missing_ok=True)
    command = [ROOT / "target/debug/suite", "--package", "quorate-tests", "--threads", "4"]
    command += [part for name in names for part in ("--filter", name)]
    environment = {**os.environ, "QUORATE_API_SERVER": server.strip()}
    subprocess.run([*command, "--report", report, messages], env=environment, check=False)
    programs = json.loads(report.read_text())["binaries"]
    due = [test for one in programs for test in one["tests"] if test["outcome"] != "ignored"]
    return {test["name"]: test["outcome"] == "passed" for test in due}


def cell(results, names):
    """Returns a column's text. A name without a test fails, so that a rename hides nothing."""
    outcomes = []
    for name in names:
        outcomes += [passed for test, passed in results.items() if test.startswith(name)] or [False]
    return "passed" if all(outcomes) else f"{outcomes.count(False)} FAILED"


def main(messages, *versions):
    rows = [["Kubernetes", *COLUMNS], ["---"] * (len(COLUMNS) + 1)]
    for version in versions:
        print(f"Kubernetes {version}", flush=True)
        minor = int(version.split(".")[1])
        due = {title: names for title, names in COLUMNS.items() if minor >= SINCE.get(title, 0)}
        results = run(messages, version, sum(due.values(), []))
        cells = [cell(results, due[title]) if title in due else "absent" for title in COLUMNS]
        rows.append([version, *cells])
    table = "".join(f"\n| {' | '.join(row)} |" for row in rows)
    print(table)
    return "FAILED" in table


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]) if len(sys.argv) > 2 else __doc__)
