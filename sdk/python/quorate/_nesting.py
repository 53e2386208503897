"""The locks of the enclosing blocks, so that no thread or task waits for itself."""

import asyncio
import threading
from contextvars import ContextVar
from dataclasses import dataclass, replace
from math import inf

from ._errors import Busy
from ._lock import Claim, Lock


@dataclass(frozen=True)
class _Holding:
    claim: Claim
    lock: Lock
    thread: threading.Thread
    task: object


# The thread alone does not tell: a web framework may enter a block in a thread of its pool, and
# then use that thread for another request. It gives each request a context of its own.
_holdings: ContextVar[tuple[_Holding, ...]] = ContextVar("quorate_holdings", default=())


def _current_task() -> object:
    try:
        return asyncio.current_task()
    except RuntimeError:
        return None


def _place(claim: Claim) -> object:
    return claim.sidecar._target, claim.cluster_quorum, claim.name


def _mode(claim: Claim) -> object:
    return claim.shared, claim.permits


class Nested:
    """A claim as its caller makes it, within the blocks that the caller has entered."""

    def __init__(self, claim: Claim, *, blocks_thread: bool) -> None:
        self._claim, self._thread, self._task = claim, threading.current_thread(), _current_task()
        # A task or thread that a block has started inherits its context, but may wait for its end.
        self._own = [
            holding.claim
            for holding in _holdings.get()
            if _place(holding.claim) == _place(claim)
            and holding.thread is self._thread
            and (blocks_thread or holding.task in (None, self._task))
            and holding.lock.held
        ]

    def acquire(self, stop: threading.Event) -> Lock:
        """Waits for the lock, but raises `Busy` if the enclosing blocks make the wait endless."""
        claim, own = self._claim, self._own
        if not own or claim.wait not in (None, inf):
            return claim.acquire(stop)
        is_full = not claim.shared and len(own) >= (claim.permits or 1)
        if is_full or any(_mode(other) != _mode(claim) for other in own):
            raise self._busy()
        try:
            # A second shared claim waits only behind a writer, which waits for the first claim.
            return (replace(claim, wait=claim.ttl) if claim.shared else claim).acquire(stop)
        except Busy:
            raise self._busy() from None

    def enter(self, lock: Lock) -> Lock:
        """Records in the caller's context that the caller holds the lock."""
        others = (holding for holding in _holdings.get() if holding.lock.held)
        _holdings.set((*others, _Holding(self._claim, lock, self._thread, self._task)))
        return lock

    def _busy(self) -> Busy:
        return Busy(
            f"lock {self._claim.name}: an enclosing block holds it already, so the caller would "
            "wait for itself: locks are not reentrant, so leave that block first",
            "lock-busy",
        )


def acquire(claim: Claim, stop: threading.Event) -> Lock:
    """Waits for a lock in the caller's own thread."""
    nested = Nested(claim, blocks_thread=True)
    return nested.enter(nested.acquire(stop))
