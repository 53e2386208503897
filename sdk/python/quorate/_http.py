"""Requests to the sidecar. Each has its own connection, so threads and forks share nothing."""

import io
import json
import logging
import os
import random
import socket
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException, HTTPResponse
from threading import Event
from time import monotonic
from typing import Any
from urllib.parse import quote, urlsplit

from ._errors import Error, Stopped, Unavailable, Uncertain, of_problem
from ._fork import private

log = logging.getLogger("quorate")

DEFAULT_ADDRESS = "unix:/etc/quorate/.api.sock"
# Longer than the sidecar waits for the API server, so that its explanation arrives.
CALL_LIMIT = 15.0
RETRY_LIMIT = 30.0
STOP_INTERVAL = 0.2
# How long a loop that has just begun takes a rejection for that of a starting API server.
START_LIMIT = 12.0
MOST_SUBJECTS = 4096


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


class _Reader(io.RawIOBase):
    """Reads a response, and heeds the limit and the stop of its request."""

    def __init__(self, link: socket.socket, request: Request) -> None:
        self._link, self._request = link, request

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        end = monotonic() + self._request.limit
        while True:
            # After a stall of this thread, the answer may be there, so the last look comes late.
            left = end - monotonic()
            self._link.settimeout(min(max(left, 0.001), STOP_INTERVAL))
            try:
                return self._link.recv_into(buffer)
            except TimeoutError:
                if self._request.stop.is_set():
                    raise Stopped from None
                if left <= 0:
                    raise


class _Socket:
    """What `http.client` needs. A subclass would miss the patches that gevent makes later."""

    def __init__(self, link: socket.socket, request: Request) -> None:
        self.sendall, self._reader = link.sendall, _Reader(link, request)

    def makefile(self, _mode: str) -> io.BufferedReader:
        return io.BufferedReader(self._reader)

    def close(self) -> None:
        """The response is still to be read."""


def _subject(path: str) -> str:
    """Returns the part of a path that names a lock, counter or queue, or else an empty text."""
    segments = path.split("/")[2:]
    length = {"locks": 2, "counters": 2, "queues": 2, "clusterquorums": 4}.get(segments[0], 0)
    return "/".join(segments[:length])


def _parse(address: str) -> tuple[int | None, str | tuple[str, int]]:
    if address.startswith("unix:/"):
        return getattr(socket, "AF_UNIX", None), address.removeprefix("unix:")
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
        # What has worked before, oldest first.
        self._subjects: dict[str, None] = {}

    def has_served(self, path: str) -> bool:
        """Whether the pod was seen to have the rights for this lock, counter or queue."""
        return _subject(path) in self._subjects

    def connect(self, limit: float) -> socket.socket:
        """Returns a new connection."""
        advice = "without a cluster, use kubectl quorate dev"
        if self._family is None:
            raise Error(f"this system has no Unix sockets: set QUORATE_URL; {advice}", "invalid")
        link = private(socket.socket(self._family))
        try:
            link.settimeout(limit)
            link.connect(self._target)
        except OSError as error:
            link.close()
            raise Unavailable(
                f"the sidecar at {self._address} cannot be reached ({error}): "
                "check that the pod was created with "
                f"the annotation quorate.io/api=unix, or that QUORATE_URL is right; {advice}",
                "unavailable",
            ) from error
        return link

    @contextmanager
    def open(self, request: Request) -> Iterator[HTTPResponse]:
        """Sends a request once, and yields its successful response."""
        headers = {"Content-Type": "application/json", "Connection": "close"}
        if request.key is not None:
            headers["Idempotency-Key"] = request.key
        body = None if request.body is None else json.dumps(request.body, ensure_ascii=False)
        connection = HTTPConnection("localhost")
        with self.connect(request.limit) as link:
            connection.sock = _Socket(link, request)
            try:
                connection.request(request.method, request.path, body and body.encode(), headers)
                with connection.getresponse() as response:
                    if response.status < 300 or response.status == HTTPStatus.CONFLICT:
                        self._remember(_subject(request.path))
                    if response.status >= 300:
                        raise self._problem(request, response)
                    yield response
            except (OSError, HTTPException) as error:
                detail = f"the sidecar at {self._address} gave no answer ({error})"
                raise Uncertain(detail, "uncertain") from error

    def call(self, request: Request) -> Any:
        """Sends a request once, and returns its JSON result."""
        with self.open(request) as response:
            return json.loads(response.read() or b"null")

    def _remember(self, subject: str) -> None:
        if subject:
            self._subjects[subject] = None
        if len(self._subjects) > 2 * MOST_SUBJECTS:
            self._subjects = dict.fromkeys(list(self._subjects)[-MOST_SUBJECTS:])

    def _problem(self, request: Request, response: HTTPResponse) -> Error:
        if response.getheader("Content-Type") != "application/problem+json":
            return Error(f"{self._address} responds with {response.status}: is it the local API?")
        problem = json.load(response)
        kind, detail = problem["type"].rpartition(":")[2], problem["detail"]
        # An API server that is starting answers 401, 403 and 404. Leases are the sidecar's own.
        is_of_lease = request.method in ("PUT", "DELETE")
        may_pass = kind == "rejected" or (kind == "unknown" and not is_of_lease)
        if may_pass and self.has_served(request.path):
            return Unavailable(detail, kind)
        return of_problem(kind, detail)


class Backoff:
    """Growing pauses between attempts."""

    def __init__(self, stop: Event | None = None) -> None:
        self._stop, self._next = stop or Event(), 0.05
        self._rejected_at: float | None = None

    def is_starting(self, error: Error) -> bool:
        """Whether the error may still be that of an API server that is starting."""
        if error.kind != "rejected":
            return False
        self._rejected_at = self._rejected_at or monotonic()
        return monotonic() - self._rejected_at < START_LIMIT

    def pause(self, error: Error, longest: float = 2.0) -> None:
        """Waits after a failure, and logs it once it has lasted."""
        self._next = min(self._next * 2, 2.0)
        if self._next > 1 and error.kind != "too-many":
            log.warning("%s; trying again", error)
        if self._stop.wait(min(self._next * random.uniform(0.5, 1), longest)):
            raise Stopped


def retry[T](
    attempt: Callable[[], T],
    *,
    idempotent: bool,
    stop: Event | None = None,
    limit: float | None = None,
) -> T:
    """Repeats an operation while that cannot make it happen twice."""
    end, backoff = monotonic() + (limit or RETRY_LIMIT), Backoff(stop)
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
