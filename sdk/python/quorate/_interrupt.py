"""Interrupts the main thread, as Ctrl-C does."""

import asyncio
import inspect
import signal
import threading
import time
from collections.abc import Callable
from types import CodeType, FrameType

from ._fork import at_fork
from ._grant import SHORTEST_PAUSE

# Hardly any program uses this signal, and it is ignored by default. Windows lacks it.
SIGNAL: int = getattr(signal, "SIGURG", 0)
# An exception in the bookkeeping would leave a grant renewed forever. These functions are never
# interrupted, and with `True` neither is what they call. The signal comes again.
SHIELDED: dict[CodeType, bool] = {}
# The main thread's scopes, outermost first.
_open: list[Scope] = []
at_fork(after_in_child=_open.clear)


class Interrupt(BaseException):
    """Unwinds a block past `except Exception`. The block turns it into `Lost`."""


class Scope:
    """Work of the main thread that is interrupted once, when there is a reason to stop."""

    def __init__(self, reason: Callable[[], object]) -> None:
        self.reason = reason
        self.raised: Interrupt | None = None

    def open(self) -> None:
        """Begins the scope, if this thread can be interrupted."""
        if _can_interrupt():
            signal.signal(SIGNAL, _on_signal)
            _open.append(self)

    @property
    def is_open(self) -> bool:
        """Whether a signal can interrupt the scope's work."""
        return self in _open

    def close(self) -> None:
        """Ends the scope."""
        if self in _open:
            _open.remove(self)

    def interrupt(self) -> None:
        """Signals the main thread until it is interrupted, or has left the scope."""
        main = threading.main_thread().ident
        while main and self in _open and not self.raised:
            signal.pthread_kill(main, SIGNAL)
            time.sleep(SHORTEST_PAUSE)


def _can_interrupt() -> bool:
    # Under an event loop or gevent, the signal would hit whichever task happens to run.
    return (
        SIGNAL != 0
        and threading.current_thread() is threading.main_thread()
        and asyncio._get_running_loop() is None
        and inspect.isbuiltin(threading.get_ident)
        and signal.getsignal(SIGNAL) in (signal.SIG_DFL, signal.SIG_IGN, _on_signal)
    )


def is_shielded(frame: FrameType | None) -> bool:
    """Whether a thread that is at this frame must not be interrupted now."""
    if frame and frame.f_code in SHIELDED:
        return True
    while frame and not SHIELDED.get(frame.f_code):
        frame = frame.f_back
    return frame is not None


def _on_signal(_number: int, frame: FrameType | None) -> None:
    if is_shielded(frame):
        return
    for scope in _open:
        if scope.raised:
            return
        if reason := scope.reason():
            scope.raised = Interrupt(reason)
            raise scope.raised
