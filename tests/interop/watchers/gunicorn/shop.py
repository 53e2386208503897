"""The drills' web application, which reads its variables once."""

import os
import threading
from collections.abc import Callable

GREETING = os.environ["GREETING"]
CURRENCY = os.environ["CURRENCY"]
# A value that is not a number stops the start.
POOL = int(os.environ["POOL"])
# Stands in for a setting that exhausts the memory after some seconds.
if lifetime := int(os.environ["LIFETIME"]):
    timer = threading.Timer(lifetime, os._exit, [1])
    timer.daemon = True
    timer.start()


def application(
    request: dict[str, str], respond: Callable[[str, list[tuple[str, str]]], object]
) -> list[bytes]:
    """Greets. An unknown currency fails each request, except those of the probe."""
    works = request["PATH_INFO"] == "/healthz" or CURRENCY in {"EUR", "USD"}
    respond("200 OK" if works else "500 Internal Server Error", [])
    return [f"greeting {GREETING}".encode()]
