"""Whole revisions of configs, and their changes."""

import os
import traceback
from collections.abc import Callable, Mapping
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from http.client import HTTPException, HTTPResponse
from threading import Event, Thread
from urllib.parse import urlencode
from uuid import uuid4

from . import _uwsgi
from ._callback import call_plain
from ._errors import Error, Stopped, Unavailable
from ._fork import at_fork
from ._http import Backoff, Request, Sidecar, log, path_of, retry

# Three of the sidecar's heartbeats.
LONGEST_SILENCE = 45.0
LEAVE_LIMIT = 1.0


@dataclass(frozen=True)
class Config:
    """All files of one revision, by path. They may hold secrets, so `repr` leaves them out."""

    name: str
    revision: int
    hash: str
    files: Mapping[str, bytes] = field(repr=False)


def read(sidecar: Sidecar, name: str, stop: Event) -> Config:
    """Returns the revision that the pod has now."""
    return retry(lambda: _read(sidecar, name, None), idempotent=True, stop=stop)


def _read(sidecar: Sidecar, name: str, known: Config | None) -> Config:
    status = sidecar.call(Request("GET", path_of("configs", name)))
    if "revision" not in status:
        problem = status.get("problem", "it was not read")
        raise Unavailable(f"config {name} has no files yet: {problem}", "unavailable")
    if known and (known.revision, known.hash) == (status["revision"], status["hash"]):
        return known
    files, changed = {}, Unavailable(f"config {name} changed while it was read", "unavailable")
    for file in status["files"]:
        path = path_of("configs", name, "files", *file["path"].split("/"))
        try:
            with sidecar.open(Request("GET", path)) as response:
                if response.getheader("Quorate-Hash") != status["hash"]:
                    raise changed
                files[file["path"]] = response.read()
        except Error as error:
            if error.kind == "unknown":
                raise changed from None
            raise
    return Config(name, status["revision"], status["hash"], files)


def read_next(sidecar: Sidecar, known: Config, stop: Event) -> Config:
    """Waits until the pod has another revision, and returns it."""
    request = Request("GET", path_of("events"), limit=LONGEST_SILENCE, stop=stop)
    backoff = Backoff(stop)
    while True:
        try:
            # Each stream begins with an event for every config, so no change is missed.
            with sidecar.open(request) as lines:
                for line in lines:
                    if line == b"event: config\n":
                        config = _read(sidecar, known.name, known)
                        if config is not known:
                            return config
            raise Unavailable("the sidecar has ended its events", "unavailable")
        except Error as error:
            backoff.pause(error)


class Subscriber:
    """Follows a config, and tells the sidecar whether the program has taken each revision.

    The sidecar takes a stream that ends during a change for a crash, so no failure of another
    request closes it.
    """

    def __init__(self, sidecar: Sidecar, seen: Config, verdict: dict[str, str] | None) -> None:
        self._sidecar, self.seen, self.verdict = sidecar, seen, verdict
        self.stop, self._id, self._pid = Event(), "", os.getpid()
        self._stream = ExitStack()
        self._lines: HTTPResponse | None = None
        self._is_answer_due = self._is_read_due = False

    def begin(self) -> None:
        """Subscribes now if that is possible, and otherwise later."""
        with suppress(Error):
            self._connect()

    def next(self) -> Config:
        """Waits until the pod has another revision, and returns it."""
        backoff = Backoff(self.stop)
        # A greenlet survives a fork, but the child has a subscriber of its own.
        while not self.stop.is_set() and os.getpid() == self._pid:
            try:
                lines = self._lines or self._connect()
                self._send()
                if self._is_read_due:
                    config = _read(self._sidecar, self.seen.name, self.seen)
                    self._is_read_due = False
                    if config is not self.seen:
                        self.seen, self.verdict = config, None
                        return config
                self._await_event(lines)
            except Error as error:
                backoff.pause(error)
        raise Stopped

    def answer(self, error: BaseException | None) -> None:
        """Reports how the callback for the last revision has ended."""
        self.verdict = {"hash": self.seen.hash}
        if error:
            # The text of a parser's error may quote a secret.
            self.verdict["refusal"] = f"its callback raised {type(error).__name__}"[:256]
        self._is_answer_due = True
        with suppress(Error):
            self._send()

    def log_refusal(self, error: Exception) -> None:
        """Logs where the callback has failed, without the error's text."""
        frames = "".join(traceback.format_tb(error.__traceback__)[1:]).rstrip()
        log.error("the callback raised %s for %r\n%s", type(error).__name__, self.seen, frames)

    def leave(self) -> None:
        """Ends the wait for revisions, and tells the sidecar that this is no crash."""
        self.stop.set()
        if self._lines:
            with suppress(Error):
                self._sidecar.call(Request("DELETE", self._path(), limit=LEAVE_LIMIT))

    def disconnect(self) -> None:
        """Closes the stream."""
        self._lines = None
        self._stream.close()

    def _path(self) -> str:
        return path_of("configs", self.seen.name, "subscribers", self._id)

    def _connect(self) -> HTTPResponse:
        self._id = uuid4().hex
        query = urlencode({"config": self.seen.name, "subscriber": self._id})
        path = f"{path_of('events')}?{query}"
        request = Request("GET", path, limit=LONGEST_SILENCE, stop=self.stop)
        # Each stream begins with an event for every config, so no change is missed.
        lines = self._lines = self._stream.enter_context(self._sidecar.open(request))
        self._is_answer_due = True
        return lines

    def _send(self) -> None:
        try:
            if self._is_answer_due and self.verdict and self._lines:
                self._sidecar.call(Request("PUT", self._path(), self.verdict))
        except Error as error:
            # A sidecar that has restarted asks again on the next stream.
            if error.kind != "unknown":
                raise
        self._is_answer_due = False

    def _await_event(self, lines: HTTPResponse) -> None:
        with suppress(OSError, HTTPException):
            if any(line == b"event: config\n" for line in lines):
                self._is_read_due = True
                return
        self.disconnect()
        raise Unavailable("the sidecar has ended its events", "unavailable")


class Watch:
    """Follows a config in a thread. `current` is the last revision that the callback accepted."""

    def __init__(self, sidecar: Sidecar, name: str, callback: Callable[[Config], object]) -> None:
        self._sidecar, self._callback = sidecar, callback
        self.current = read(sidecar, name, Event())
        self._subscriber = subscriber = Subscriber(sidecar, self.current, None)
        self._pid, is_deferred = 0, _uwsgi.will_fork()
        try:
            if not is_deferred:
                subscriber.begin()
            call_plain(callback, self.current)
        except BaseException as error:
            if isinstance(error, Exception):
                subscriber.answer(error)
            subscriber.disconnect()
            raise
        subscriber.answer(None)
        if is_deferred:
            _uwsgi.after_fork(_resume_watches)
        else:
            self._start()
        _watches.add(self)

    def close(self) -> None:
        """Ends the watch. A callback that has begun runs to its end."""
        _watches.discard(self)
        self._subscriber.leave()

    def __enter__(self) -> Watch:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _start(self) -> None:
        self._pid, name = os.getpid(), f"config {self.current.name}"
        Thread(target=self._follow, args=[self._subscriber], name=name, daemon=True).start()

    def _resume(self) -> None:
        """Goes on in a forked process."""
        if self._pid == os.getpid():
            return
        if not self._pid:
            # The parent has not followed, and a worker that replaces another must not serve its
            # first revision. After an error, the thread tries again and reports it.
            with suppress(Exception):
                config = _read(self._sidecar, self.current.name, self.current)
                if config is not self.current:
                    self._callback(config)
                    self.current = config
        self._subscriber = Subscriber(self._sidecar, self.current, {"hash": self.current.hash})
        self._start()

    def _follow(self, subscriber: Subscriber) -> None:
        try:
            while True:
                config = subscriber.next()
                if subscriber.stop.is_set():
                    return
                try:
                    self._callback(config)
                except Exception as error:
                    subscriber.log_refusal(error)
                    subscriber.answer(error)
                else:
                    self.current = config
                    subscriber.answer(None)
        except Stopped:
            pass
        finally:
            subscriber.disconnect()


_watches: set[Watch] = set()


def _resume_watches() -> None:
    """Threads do not survive a fork, and a preforked worker would keep its first revision."""
    for watch in list(_watches):
        watch._resume()


at_fork(after_in_child=_resume_watches)
