"""A `with` block under a grant. A loss interrupts the main thread, as Ctrl-C does."""

import asyncio
import inspect
import os
import signal
import threading
from collections.abc import Callable
from time import sleep
from types import FrameType
from typing import Generic, TypeVar

from ._grant import SHORTEST_PAUSE, Grant

G_co = TypeVar("G_co", bound=Grant, covariant=True)

# Hardly any program uses this signal, and it is ignored by default.
SIGNAL = signal.SIGURG
# The main thread's blocks, outermost first.
_open: list["Block[Grant]"] = []
os.register_at_fork(after_in_child=_open.clear)


class Interrupt(BaseException):
    """Unwinds a block past `except Exception`. The block turns it into `Lost`."""


class Block(Generic[G_co]):
    """Acquires a grant, renews it during the block, and gives it back."""

    def __init__(self, acquire: Callable[[], G_co], interrupt: bool) -> None:
        self._acquire, self._interrupts = acquire, interrupt
        self._used = threading.Lock()
        self._raised: Interrupt | None = None
        self.was_lost = False

    def __enter__(self) -> G_co:
        if not self._used.acquire(blocking=False):
            raise RuntimeError("call client.lock() anew for each with statement")
        self._grant = self._acquire()
        self._begin()
        return self._grant

    def _begin(self) -> None:
        if self._interrupts and _can_interrupt():
            signal.signal(SIGNAL, _on_signal)
            _open.append(self)
            self._grant._callbacks.append(self._signal)
        self._grant._start()

    def __exit__(self, _kind: object, error: BaseException | None, _trace: object) -> None:
        if self in _open:
            _open.remove(self)
        if self._grant._is_inherited:
            return
        loss = self._grant._finish()
        self._grant._settle(loss or error)
        if loss and (error is None or error is self._raised or isinstance(error, Exception)):
            self.was_lost = True
            raise loss from error

    def _signal(self) -> None:
        main = threading.main_thread().ident
        while main and self in _open and not self._raised:
            signal.pthread_kill(main, SIGNAL)
            sleep(SHORTEST_PAUSE)


def _can_interrupt() -> bool:
    # Under an event loop or gevent, the signal would hit whichever task happens to run.
    return (
        threading.current_thread() is threading.main_thread()
        and asyncio._get_running_loop() is None
        and inspect.isbuiltin(threading.get_ident)
        and signal.getsignal(SIGNAL) in (signal.SIG_DFL, signal.SIG_IGN, _on_signal)
    )


def _on_signal(_number: int, frame: FrameType | None) -> None:
    # An exception in the bookkeeping would leave a grant renewed forever. The signal comes again.
    if frame and frame.f_code is Block.__enter__.__code__:
        return
    while frame:
        if frame.f_code in (Block._begin.__code__, Block.__exit__.__code__):
            return
        frame = frame.f_back
    for block in _open:
        if block._raised:
            return
        if not block._grant.held:
            block._raised = Interrupt()
            raise block._raised
