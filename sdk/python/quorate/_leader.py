"""Stops a leader that no signal can reach, by an exception in its thread."""

import inspect
import sys
import threading
import time
from collections.abc import Callable

from ._callback import call_plain
from ._grant import SHORTEST_PAUSE
from ._interrupt import Interrupt, is_shielded
from ._lock import Lock

try:
    import ctypes

    CAN_RAISE = hasattr(ctypes, "pythonapi")
except ImportError:
    # A minimal image may lack libffi. Work that outlasts its lock is then only logged.
    CAN_RAISE = False


def _set_exception(thread: int, kind: type[BaseException] | None) -> None:
    """Has the thread raise before its next instruction. `None` withdraws a waiting exception."""
    exception = None if kind is None else ctypes.py_object(kind)
    ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(thread), exception)


def _has_own_thread() -> bool:
    # Under gevent, the exception would hit whichever greenlet happens to run.
    return CAN_RAISE and inspect.isbuiltin(threading.get_ident)


def run_interruptibly(work: Callable[[Lock], object], lock: Lock) -> None:
    """Runs `work`, and raises once within it if it still runs when the lock expires."""
    thread, guard = threading.get_ident(), threading.Lock()
    is_working, has_raised = True, False

    class Expired(Interrupt):
        """A class of its own tells this term from one around it."""

    def interrupt() -> None:
        nonlocal has_raised
        while is_working and is_shielded(sys._current_frames().get(thread)):
            time.sleep(SHORTEST_PAUSE)
        with guard:
            if is_working:
                has_raised = True
                _set_exception(thread, Expired)

    try:
        try:
            if _has_own_thread():
                lock._last_resort = interrupt
            # The lock may have expired before there was a last resort.
            lock.check()
            call_plain(work, lock)
        finally:
            with guard:
                is_working = False
                if has_raised:
                    _set_exception(thread, None)
    except Expired as expired:
        raise lock._loss() from expired
