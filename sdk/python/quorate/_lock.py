"""Claims of locks."""

from contextlib import suppress
from dataclasses import dataclass
from math import inf
from threading import Event, Thread
from time import monotonic
from typing import Any

from ._errors import Busy, Error, Lost, Stopped, Unavailable, Uncertain
from ._grant import Grant, Terms
from ._heartbeats import Heartbeats
from ._http import CALL_LIMIT, Backoff, Request, Sidecar, log, path_of, retry

DEFAULT_TTL = 15.0
LONGEST_WAIT = 300.0
# A renewal does not reach the API server, and frequent ones notice a revoked lock early.
LONGEST_PAUSE = 1.0
# An outage can keep even a lock with a short TTL from expiring.
SHORTEST_REPETITION = 60.0


class Lock(Grant):
    """A held lock. For a semaphore, `slots` has the number of its permit."""

    slots: tuple[int, ...] = ()
    _beats: Heartbeats | None = None

    def _catch_up(self) -> None:
        with self._guard:
            if self._beats:
                self._beats.read()
                self._promise(self._beats.valid_until)

    def _attend(self, limit: float) -> None:
        self._catch_up()
        if self._beats and self._beats.is_open:
            return
        with suppress(Unavailable):
            beats = Heartbeats(self._terms.sidecar, f"{self._terms.renewal.path}/hold", limit)
            with self._guard:
                self._beats = beats
                if self._ended.is_set():
                    beats.close()

    def _send_release(self, request: Request) -> None:
        """Repeats a failed release in the background, where no caller or exit waits for it.

        A sidecar that is restarting does not get the release, and the lock would then stay taken
        for twice its TTL.
        """
        try:
            super()._send_release(request)
        except (Unavailable, Uncertain) as error:
            log.warning("%s is not released yet: %s", self._terms.what, error)
            # An interpreter that is ending starts no more threads.
            with suppress(RuntimeError):
                Thread(target=self._repeat_release, args=[request], daemon=True).start()

    def _repeat_release(self, request: Request) -> None:
        limit = max(2 * self._terms.ttl, SHORTEST_REPETITION)
        try:
            retry(lambda: self._terms.sidecar.call(request), idempotent=True, limit=limit)
        except Error as error:
            self._leave_to_expire(error)

    def _release(self) -> None:
        try:
            super()._release()
        finally:
            with self._guard:
                if self._beats:
                    self._beats.close()


def wait_of(stated: float | None, min_hold: float) -> float | None:
    """Returns a lock's wait. Replicas that outwaited a `min_hold` would each repeat the job."""
    return 0 if stated is None and min_hold > 0 else stated


@dataclass(frozen=True)
class Claim:
    """A request for a lock."""

    sidecar: Sidecar
    name: str
    ttl: float
    wait: float | None = None
    shared: bool = False
    permits: int | None = None
    min_hold: float = 0
    cluster_quorum: str | None = None
    is_campaign: bool = False

    def __post_init__(self) -> None:
        if self.shared and self.permits is not None:
            raise ValueError(f"lock {self.name}: choose either shared or permits")
        if self.wait is not None and not self.wait >= 0:
            raise ValueError(f"lock {self.name}: wait must be at least 0, or math.inf for no limit")
        if not 0 <= self.min_hold < inf:
            raise ValueError(f"lock {self.name}: min_hold must be a number of seconds, at least 0")

    def acquire(self, stop: Event) -> Lock:
        """Waits for the lock, also across restarts of the sidecar."""
        end, backoff = monotonic() + (inf if self.wait is None else self.wait), Backoff(stop)
        while not stop.is_set():
            wait = min(max(end - monotonic(), 0), LONGEST_WAIT)
            # A first answer that comes at once tells missing rights from a later outage.
            is_probe = wait > 0 and not self.sidecar.has_served(self._path())
            try:
                return self._attempt(0 if is_probe else wait, stop)
            except Busy:
                if monotonic() >= end:
                    raise
            except (Unavailable, Uncertain, Lost) as error:
                if wait == 0:
                    raise
                backoff.pause(error, end - monotonic())
            except Error as error:
                if self.is_campaign and backoff.is_starting(error):
                    backoff.pause(error)
                elif not (is_probe and error.kind == "other-permits"):
                    raise
        raise Stopped

    def _path(self, *more: str) -> str:
        place = () if self.cluster_quorum is None else ("clusterquorums", self.cluster_quorum)
        return path_of(*place, "locks", self.name, *more)

    def _attempt(self, wait: float, stop: Event) -> Lock:
        body: dict[str, Any] = {"ttl": self.ttl, "wait": wait}
        if self.shared:
            body.update(mode="shared")
        if self.permits is not None:
            body.update(mode="permits", of=self.permits)
        if self.min_hold:
            body.update(minHold=self.min_hold)
        asked, path = monotonic(), self._path()
        granted = self.sidecar.call(Request("POST", path, body, limit=wait + CALL_LIMIT, stop=stop))
        lease = self._path(granted["lease"])
        terms = Terms(
            self.sidecar,
            what=f"lock {self.name}",
            ttl=self.ttl,
            longest_pause=LONGEST_PAUSE,
            renewal=Request("PUT", lease),
            release=Request("DELETE", lease),
        )
        lock = Lock(terms, granted["token"], asked + granted["validFor"])
        lock.slots = tuple(granted.get("slots", ()))
        lock._confirm(stop)
        return lock
