"""The locks of the enclosing blocks, so that no thread or task waits for itself.

A lock is the caller's own only if a `with` statement has taken it, and the frame of that statement
is on the caller's stack: that block cannot end before the call does. Any other lock may be released
by someone else, whoever has taken it, so the caller waits.
"""

import asyncio
import contextlib
import dis
import sys
import threading
from collections.abc import Iterator
from dataclasses import dataclass, replace
from functools import lru_cache
from math import inf
from types import CodeType, FrameType

from ._errors import Busy, Error
from ._http import log
from ._lock import Claim, Lock

ENTER = ("__enter__", "__aenter__")
# The instructions that follow LOAD_SPECIAL in a `with` statement, to call the method and await its
# result. With instructions that are not known here, no lock counts as the caller's own.
CALLS = (
    "CALL",
    "GET_AWAITABLE",
    "PUSH_NULL",
    "LOAD_COMMON_CONSTANT",
    "SEND",
    "YIELD_VALUE",
    "EXTENDED_ARG",
)
MAY_BE_ENDLESS = (
    "lock %s: waiting without a limit, although this thread or task has taken the lock and it is "
    "still held: locks are not reentrant, so another thread or task must release it"
)


@dataclass(frozen=True)
class _Holding:
    claim: Claim
    thread: threading.Thread
    task: object
    # The `id` of the frame whose `with` statement releases the lock. The frame itself would keep an
    # abandoned generator from being collected, and so from releasing.
    frame: int | None


_holdings: dict[Lock, _Holding] = {}


def _stack() -> Iterator[FrameType]:
    frame: FrameType | None = sys._getframe(1)
    while frame:
        yield frame
        frame = frame.f_back


@lru_cache(maxsize=256)
def _is_with(code: CodeType, offset: int) -> bool:
    """Whether the instruction enters a `with` statement, unlike a written call of `__enter__`."""
    is_with = False
    for step in dis.get_instructions(code):
        if step.offset > offset:
            break
        if step.opname == "LOAD_SPECIAL":
            is_with = step.argrepr in ENTER
        elif step.opname not in CALLS:
            is_with = False
    return is_with


def _entering_frame() -> int | None:
    """Returns the `id` of the frame whose `with` statement is entering the block, if any is."""
    method = next(frame for frame in _stack() if frame.f_code.co_name in ENTER)
    found = None
    while (frame := method.f_back) and _is_with(frame.f_code, frame.f_lasti):
        found, caller = id(frame), frame.f_back
        # The block of a `@contextmanager` ends with the statement that enters the manager.
        if not (caller and caller.f_globals is vars(contextlib) and caller.f_code.co_name in ENTER):
            break
        method = caller
    return found


def _current_task() -> object:
    try:
        return asyncio.current_task()
    except RuntimeError:
        return None


def _loop_runs_for(task: object) -> bool:
    """Whether the call of the event loop, such as `asyncio.run`, waits for this task."""
    run = asyncio.BaseEventLoop.run_until_complete.__code__
    return any(frame.f_code is run and frame.f_locals.get("future") is task for frame in _stack())


def _place(claim: Claim) -> object:
    return claim.sidecar._target, claim.cluster_quorum, claim.name


def _mode(claim: Claim) -> object:
    return claim.shared, claim.permits


def _excludes(held: list[Claim], claim: Claim) -> bool:
    is_full = not claim.shared and len(held) >= (claim.permits or 1)
    return is_full or any(_mode(other) != _mode(claim) for other in held)


class Nested:
    """A claim as its caller makes it. Create it within the block's `__enter__` or `__aenter__`."""

    def __init__(self, claim: Claim, *, blocks_thread: bool) -> None:
        thread, task = threading.current_thread(), _current_task()
        self._holding = _Holding(claim, thread, task, _entering_frame())
        # What the enclosing blocks hold, and what else may be left to the caller to release.
        self._own: list[Claim] = []
        self._doubtful: list[Claim] = []
        frames = {id(frame) for frame in _stack()}
        for lock, other in _holdings.copy().items():
            if lock._ended.is_set():
                _holdings.pop(lock, None)
            elif claim.wait in (None, inf) and _place(other.claim) == _place(claim) and lock.held:
                is_on_stack = other.frame in frames
                # A task's stack also has the frames that run the loop, or that start it eagerly.
                if is_on_stack and (blocks_thread or other.task is task or _loop_runs_for(task)):
                    self._own.append(other.claim)
                elif is_on_stack or (
                    other.thread is thread and (blocks_thread or other.task in (None, task))
                ):
                    self._doubtful.append(other.claim)

    def acquire(self, stop: threading.Event) -> Lock:
        """Waits for the lock, but raises `Busy` if the enclosing blocks make the wait endless."""
        claim = self._holding.claim
        if _excludes(self._own, claim):
            raise self._busy()
        # A second shared claim waits only behind a writer, which waits for the first claim.
        if claim.shared and self._own:
            try:
                return replace(claim, wait=claim.ttl).acquire(stop)
            except Busy:
                raise self._busy() from None
        if claim.shared and self._doubtful:
            with contextlib.suppress(Error):
                return replace(claim, wait=0).acquire(stop)
            log.warning(MAY_BE_ENDLESS, claim.name)
        elif _excludes(self._own + self._doubtful, claim):
            log.warning(MAY_BE_ENDLESS, claim.name)
        return claim.acquire(stop)

    def enter(self, lock: Lock) -> Lock:
        """Records who has taken the lock, and how."""
        _holdings[lock] = self._holding
        return lock

    def _busy(self) -> Busy:
        return Busy(
            f"lock {self._holding.claim.name}: an enclosing block holds it already, so the caller "
            "would wait for itself: locks are not reentrant, so leave that block first",
            "lock-busy",
        )


def acquire(claim: Claim, stop: threading.Event) -> Lock:
    """Waits for a lock in the caller's own thread."""
    nested = Nested(claim, blocks_thread=True)
    return nested.enter(nested.acquire(stop))
