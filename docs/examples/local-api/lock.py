"""Runs a job under the lock "nightly". An alarm ends the job before the lock can expire.

This needs only the standard library. The package in sdk/python also serves threads and asyncio.
"""

import json
import os
import signal
import sys
import threading
import time
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any

URL = os.environ.get("QUORATE_URL", "http://localhost:8082")
GRACE = 3  # the seconds that the job has for stopping


def ask(method: str, path: str, timeout: float, **body: float) -> Any:
    data, headers = (
        json.dumps(body).encode() if body else None,
        {"Content-Type": "application/json"},
    )
    request = urllib.request.Request(f"{URL}/v1/locks/{path}", data, headers, method=method)
    with urllib.request.urlopen(request, timeout=timeout) as answer:
        return json.loads(answer.read() or "null")


def renew(lease: str) -> float:
    """Returns how long the job may go on. validFor counts from before the request."""
    asked = time.monotonic()
    return asked + float(ask("PUT", lease, 15)["validFor"]) - GRACE - time.monotonic()


def keep(lease: str, done: threading.Event) -> None:
    """Postpones the alarm after each renewal, and sets it off when one fails."""
    with suppress(OSError):
        while not done.wait(1) and (left := renew(lease)) > 0 and not done.is_set():
            signal.setitimer(signal.ITIMER_REAL, left)
    if not done.is_set():
        signal.setitimer(signal.ITIMER_REAL, 0.001)


@contextmanager
def lock(name: str, wait: float, ttl: float) -> Iterator[int]:
    """Holds a lock in the main thread, and yields its fencing token."""
    granted = ask("POST", name, wait + 15, wait=wait, ttl=ttl)
    lease, done = f"{name}/{granted['lease']}", threading.Event()
    # A grant after a wait may have little time left, until the sidecar has renewed it.
    while (left := renew(lease)) < 2:
        time.sleep(0.2)
    signal.signal(signal.SIGALRM, lambda *_: done.is_set() or sys.exit("the lock is lost"))
    signal.setitimer(signal.ITIMER_REAL, left)
    threading.Thread(target=keep, args=(lease, done), daemon=True).start()
    try:
        yield granted["token"]
    finally:
        done.set()
        signal.setitimer(signal.ITIMER_REAL, 0)
        with suppress(OSError):  # then it expires
            ask("DELETE", lease, 2)


with lock("nightly", wait=60, ttl=15) as token:
    for step in range(3):
        print(f"step {step} under token {token}")
