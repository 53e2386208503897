"""Whole revisions of configs, and their changes."""

import os
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from threading import Event, Thread

from ._callback import call_plain
from ._errors import Error, Stopped, Unavailable
from ._http import Backoff, Request, Sidecar, log, path_of, retry

# Three of the sidecar's heartbeats.
LONGEST_SILENCE = 45.0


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


class Watch:
    """Follows a config in a thread. `current` is the last revision that the callback accepted."""

    def __init__(self, sidecar: Sidecar, name: str, callback: Callable[[Config], object]) -> None:
        self._sidecar, self._callback = sidecar, callback
        self.current = read(sidecar, name, Event())
        call_plain(callback, self.current)
        self._start()
        _watches.add(self)

    def close(self) -> None:
        """Ends the watch. A callback that has begun runs to its end."""
        _watches.discard(self)
        self._stop.set()

    def __enter__(self) -> "Watch":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _start(self) -> None:
        self._stop = Event()
        Thread(target=self._follow, name=f"config {self.current.name}", daemon=True).start()

    def _follow(self) -> None:
        seen = self.current
        with suppress(Stopped):
            while not self._stop.is_set():
                seen = read_next(self._sidecar, seen, self._stop)
                try:
                    if not self._stop.is_set():
                        self._callback(seen)
                        self.current = seen
                except Exception as error:
                    # The text of a parser's error may quote a secret.
                    log.error("the callback raised %s for %r", type(error).__name__, seen)


_watches: set[Watch] = set()


def _resume_watches() -> None:
    """Threads do not survive a fork, and a preforked worker would keep its first revision."""
    for watch in list(_watches):
        watch._start()


os.register_at_fork(after_in_child=_resume_watches)
