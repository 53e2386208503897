"""Counters."""

from threading import Event
from typing import Any

from ._errors import Error
from ._http import Request, Sidecar, path_of, retry


class Counter:
    """A DistributedCounter. An operation with a `key` is done once, however often it is sent."""

    def __init__(self, sidecar: Sidecar, name: str, stop: Event | None = None) -> None:
        self._sidecar, self._path, self._stop = sidecar, path_of("counters", name), stop

    def get(self) -> int:
        """Returns the current value."""
        return int(self._call(Request("GET", self._path))["value"])

    def add(self, by: int = 1, *, key: str | None = None) -> int:
        """Adds a number, which may be negative, and returns the new value."""
        return int(self._call(Request("POST", f"{self._path}/add", {"by": by}, key))["value"])

    def compare_and_set(self, expected: int, new: int, *, key: str | None = None) -> bool:
        """Sets the value if it is the expected one, and returns whether it was."""
        body = {"expected": expected, "new": new}
        try:
            self._call(Request("POST", f"{self._path}/compare-and-set", body, key))
        except Error as error:
            if error.kind == "mismatch":
                return False
            raise
        return True

    def _call(self, request: Request) -> Any:
        idempotent = request.method == "GET" or request.key is not None
        return retry(lambda: self._sidecar.call(request), idempotent=idempotent, stop=self._stop)
