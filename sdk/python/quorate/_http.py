"""Requests to the sidecar. Each has its own connection, so threads and forks share nothing."""

import json
import logging
import os
import random
import socket
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.client import HTTPConnection, HTTPException, HTTPResponse
from threading import Event
from time import monotonic
from typing import Any, TypeVar
from urllib.parse import quote, urlsplit

from ._errors import Error, Stopped, Unavailable, Uncertain, of_problem

T = TypeVar("T")
log = logging.getLogger("quorate")

DEFAULT_ADDRESS = "unix:/etc/quorate/.api.sock"
# Longer than the sidecar waits for the API server, so that its explanation arrives.
CALL_LIMIT = 15.0
RETRY_LIMIT = 30.0
STOP_INTERVAL = 0.2


def path_of(*segments: str) -> str:
    """Returns the path with these segments, each of which may be any text."""
    if not all(segments):
        raise Error("a name must not be empty", "invalid")
    return "/v1/" + "/".join(quote(segment, safe="") for segment in segments)


@dataclass(frozen=True, repr=False)
class Request:
    """A request. It ends when the sidecar is silent for `limit`, or when `stop` is set."""

    method: str
    path: str
    body: dict[str, Any] | None = None
    key: str | None = None
    limit: float = CALL_LIMIT
    stop: Event = field(default_factory=Event)


class _Socket(socket.socket):
    """A socket whose reads heed the limit and the stop of a request."""

    request: Request

    def recv_into(self, buffer: Any, nbytes: int = 0, flags: int = 0) -> int:
        end = monotonic() + self.request.limit
        while (left := end - monotonic()) > 0:
            self.settimeout(min(left, STOP_INTERVAL))
            try:
                return super().recv_into(buffer, nbytes, flags)
            except TimeoutError:
                if self.request.stop.is_set():
                    raise Stopped from None
        raise TimeoutError("timed out")


def _parse(address: str) -> tuple[int, str | tuple[str, int]]:
    if address.startswith("unix:/"):
        return socket.AF_UNIX, address.removeprefix("unix:")
    url = urlsplit(address if "://" in address else f"http://{address}")
    if url.scheme != "http" or not url.hostname or not url.port or url.path.strip("/"):
        raise ValueError
    return socket.AF_INET6 if ":" in url.hostname else socket.AF_INET, (url.hostname, url.port)


class Sidecar:
    """The local API at one address."""

    def __init__(self, address: str | None) -> None:
        self._address = address or os.environ.get("QUORATE_URL") or DEFAULT_ADDRESS
        try:
            self._family, self._target = _parse(self._address)
        except ValueError:
            raise ValueError(
                f"{self._address!r} is not the address of a sidecar: "
                f"write {DEFAULT_ADDRESS} or http://127.0.0.1:8082"
            ) from None

    @contextmanager
    def open(self, request: Request) -> Iterator[HTTPResponse]:
        """Sends a request once, and yields its successful response."""
        headers = {"Content-Type": "application/json", "Connection": "close"}
        if request.key is not None:
            headers["Idempotency-Key"] = request.key
        body = None if request.body is None else json.dumps(request.body, ensure_ascii=False)
        connection = HTTPConnection("localhost")
        with _Socket(self._family) as link:
            link.request, connection.sock = request, link
            link.settimeout(request.limit)
            try:
                link.connect(self._target)
            except OSError as error:
                raise Unavailable(
                    f"the sidecar at {self._address} cannot be reached ({error}): "
                    "check the pod's annotation quorate.io/api, and QUORATE_URL",
                    "unavailable",
                ) from error
            try:
                connection.request(request.method, request.path, body and body.encode(), headers)
                with connection.getresponse() as response:
                    if response.status >= 300:
                        raise self._problem(response)
                    yield response
            except (OSError, HTTPException) as error:
                detail = f"the sidecar at {self._address} gave no answer ({error})"
                raise Uncertain(detail, "uncertain") from error

    def call(self, request: Request) -> Any:
        """Sends a request once, and returns its JSON result."""
        with self.open(request) as response:
            return json.loads(response.read() or b"null")

    def _problem(self, response: HTTPResponse) -> Error:
        if response.getheader("Content-Type") != "application/problem+json":
            return Error(f"{self._address} responds with {response.status}: is it the local API?")
        problem = json.load(response)
        return of_problem(problem["type"].rpartition(":")[2], problem["detail"])


class Backoff:
    """Growing pauses between attempts."""

    def __init__(self, stop: Event | None = None) -> None:
        self._stop, self._next = stop or Event(), 0.05

    def pause(self, error: Error, longest: float = 2.0) -> None:
        """Waits after a failure, and logs it once it has lasted."""
        self._next = min(self._next * 2, 2.0)
        if self._next > 1 and error.kind != "too-many":
            log.warning("%s; trying again", error)
        if self._stop.wait(min(self._next * random.uniform(0.5, 1), longest)):
            raise Stopped


def retry(attempt: Callable[[], T], *, idempotent: bool, stop: Event | None = None) -> T:
    """Repeats an operation while that cannot make it happen twice."""
    end, backoff = monotonic() + RETRY_LIMIT, Backoff(stop)
    uncertain: Error | None = None
    while True:
        try:
            return attempt()
        except (Unavailable, Uncertain) as error:
            if isinstance(error, Uncertain):
                uncertain = error
            if monotonic() >= end or (uncertain and not idempotent):
                # A later refusal does not undo an attempt that may have succeeded.
                raise (uncertain or error) from error.__cause__
            backoff.pause(error)
