"""What locks and messages have in common: a promise that is renewed until it ends."""

import os
import threading
from collections.abc import Callable
from dataclasses import dataclass, replace
from math import inf
from time import monotonic

from ._errors import Error, Lost, Stopped, Unavailable, Uncertain
from ._http import Request, Sidecar, log

# The share of the TTL that work has for stopping.
GRACE = 0.2
SHORTEST_PAUSE = 0.05
# How long the caller waits for a release.
RELEASE_LIMIT = 5.0
OVERTIME = "its work has taken longer than the timeout"


@dataclass(frozen=True)
class Terms:
    """How a grant is renewed and released."""

    sidecar: Sidecar
    what: str
    ttl: float
    longest_pause: float
    renewal: Request
    release: Request


class Grant:
    """A lock or message that this process holds. `token` is its fencing token."""

    def __init__(self, terms: Terms, token: int, valid_until: float) -> None:
        self.token = token
        self._terms, self._pid = terms, os.getpid()
        self._deadline = valid_until - terms.ttl * GRACE
        self._ended, self._guard = threading.Event(), threading.RLock()
        self._reason, self._is_cut_off = "", False
        self._work_ended = threading.Event()
        # What stops work that has let its time for stopping pass.
        self._last_resort: Callable[[], object] = lambda: None
        # When work must stop, however well the renewals go.
        self._time_limit = inf
        self._callbacks: list[Callable[[], object]] = []

    @property
    def held(self) -> bool:
        """Whether work may go on. It turns false a fifth of the TTL before the grant expires."""
        if self._is_inherited:
            return False
        # The clock decides, since the renewing thread may not have run after a suspension.
        now = monotonic()
        if not self._reason and now >= self._deadline:
            self._catch_up()
        if not self._reason and now >= min(self._deadline, self._time_limit):
            self._reason = OVERTIME if now >= self._time_limit else "it was not renewed in time"
        return not self._reason

    def check(self) -> None:
        """Raises `Lost` unless work may go on."""
        if not self.held:
            raise self._loss()

    def sleep(self, seconds: float) -> None:
        """Sleeps, but raises `Lost` as soon as work must stop."""
        self.check()
        self._ended.wait(seconds)
        self.check()

    def on_lost(self, callback: Callable[[], object]) -> None:
        """Has another thread call `callback` at a loss, or calls it now if the grant has ended."""
        if self.held:
            with self._guard:
                if not self._ended.is_set():
                    self._callbacks.append(callback)
                    return
        callback()

    @property
    def _is_inherited(self) -> bool:
        return os.getpid() != self._pid

    def _loss(self) -> Lost:
        reason = "it belongs to the parent process" if self._is_inherited else self._reason
        return Lost(f"{self._terms.what} is not held: {reason}", "gone")

    def _confirm(self, stop: threading.Event) -> None:
        """Renews until there is time to work, because a long wait uses up the first promise."""
        try:
            pause, end = 0.0, monotonic() + self._terms.ttl
            while self._deadline - monotonic() < self._terms.ttl * GRACE:
                if monotonic() > end:
                    raise Lost(f"{self._terms.what} is renewed too slowly to begin work", "gone")
                if stop.wait(pause):
                    raise Stopped
                self._renew(replace(self._terms.renewal, stop=stop))
                pause = SHORTEST_PAUSE
            self._attend(self._left())
        except BaseException:
            self._release()
            raise

    def _renew(self, request: Request) -> None:
        asked = monotonic()
        try:
            valid_for = self._terms.sidecar.call(request)["validFor"]
        except Error as error:
            if error.kind == "unknown" and not isinstance(error, Unavailable):
                raise Lost(str(error), "gone") from None
            raise
        self._promise(asked + valid_for)

    def _promise(self, valid_until: float) -> None:
        self._deadline = max(self._deadline, valid_until - self._terms.ttl * GRACE)

    def _catch_up(self) -> None:
        """Learns of promises that were made while this process was stalled."""

    def _attend(self, limit: float) -> None:
        """Does what else is due before work begins, and after each renewal."""

    def _start(self) -> None:
        threading.Thread(target=self._keep, name=self._terms.what, daemon=True).start()

    def _left(self) -> float:
        return max(min(self._deadline, self._time_limit) - monotonic(), 0.001)

    def _keep(self) -> None:
        reason = "it was not renewed in time"
        try:
            while self.held:
                pause = max((self._deadline - monotonic()) / 3, SHORTEST_PAUSE)
                self._ended.wait(min(pause, self._terms.longest_pause, self._left()))
                try:
                    if self.held:
                        self._renew(replace(self._terms.renewal, limit=self._left()))
                        self._is_cut_off = False
                        self._attend(self._left())
                except (Unavailable, Uncertain, OSError) as error:
                    self._is_cut_off = True
                    log.info("%s was not renewed: %s", self._terms.what, error)
        except Error as error:
            reason = str(error)
        finally:
            self._lose(reason)
        self._await_work()

    def _await_work(self) -> None:
        """Reports work that still runs when its time for stopping is over."""
        now = monotonic()
        expiry = min(self._deadline, now) + self._terms.ttl * GRACE
        if not self._work_ended.wait(max(expiry - now, 0)):
            self._last_resort()
            log.error("%s, but its work has not stopped, and another may do it too", self._loss())

    def _end(self, reason: str) -> list[Callable[[], object]]:
        with self._guard:
            self._reason = self._reason or reason
            self._ended.set()
            callbacks, self._callbacks = self._callbacks, []
        return callbacks

    def _lose(self, reason: str) -> None:
        for callback in self._end(reason):
            # A thread for each, so that one which blocks or fails delays no other.
            threading.Thread(target=callback, daemon=True).start()

    def _finish(self) -> Lost | None:
        """Ends the renewals. Returns the loss if there was one."""
        self._work_ended.set()
        if self.held:
            self._end("it was released")
            return None
        self._lose(self._reason)
        return self._loss()

    def _settle(self, error: BaseException | None) -> None:
        """Gives the grant back after work that ended with this error."""
        self._release()

    def _send_release(self, request: Request) -> None:
        self._terms.sidecar.call(request)

    def _release(self) -> None:
        try:
            self._send_release(replace(self._terms.release, limit=RELEASE_LIMIT))
        except Error as error:
            self._leave_to_expire(error)

    def _leave_to_expire(self, error: Error) -> None:
        if error.kind not in ("gone", "unknown"):
            log.warning("%s is left to expire: %s", self._terms.what, error)
