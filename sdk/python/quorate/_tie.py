"""Stops a child that was forked within a block, when the grant of its parent ends."""

import asyncio
import socket
import sys
import threading
import traceback
from contextlib import suppress
from types import FrameType

from ._fork import at_fork, private
from ._grant import Grant
from ._http import log
from ._interrupt import Scope

RELEASED = b"r"
_ties: list[Tie] = []
# The ties of the thread that is forking.
_forking = threading.local()


def _worker() -> object:
    return (asyncio._get_running_loop() and asyncio.current_task()) or threading.get_ident()


class Tie:
    """A connection to the children of one block. The parent's death closes it too."""

    def __init__(self, grant: Grant, interrupts: bool) -> None:
        self._grant, self._interrupts, self._worker = grant, interrupts, _worker()
        self._ends: tuple[socket.socket, socket.socket] | None = None
        self.scope = Scope(lambda: not self._is_in_fork() and self._reason)
        self._fork: tuple[FrameType, int] | None = None
        self._reason = ""
        _ties.append(self)
        grant._callbacks.append(self._cut)

    def close(self, was_lost: bool) -> None:
        """Ends the block in this process."""
        self.scope.close()
        if self in _ties:
            _ties.remove(self)
        if self._ends and not self._grant._is_inherited:
            with suppress(OSError), self._ends[0] as ours, self._ends[1]:
                if not was_lost:
                    ours.send(RELEASED)

    def _cut(self) -> None:
        if self._ends:
            with suppress(OSError):
                self._ends[0].shutdown(socket.SHUT_WR)

    def _prepare(self) -> None:
        if not self._ends:
            ours, theirs = socket.socketpair()
            self._ends = private(ours), theirs
            if not self._grant.held:
                self._cut()

    def _is_in_fork(self) -> bool:
        """Whether the hooks of the fork still run, whose exceptions Python ignores."""
        return any(
            (frame, frame.f_lasti) == self._fork
            for frame, _ in traceback.walk_stack(sys._getframe())
        )

    def _follow(self, caller: FrameType | None) -> None:
        self._worker, self._fork = _worker(), caller and (caller, caller.f_lasti)
        if self._interrupts:
            self.scope.open()
        threading.Thread(target=self._wait, name=self._grant._terms.what, daemon=True).start()

    def _wait(self) -> None:
        if not self._ends:
            return
        try:
            self._ends[1].settimeout(None)
            # All children share this end, so none takes the word away.
            was_released = self._ends[1].recv(1, socket.MSG_PEEK) == RELEASED
        except OSError:
            return  # the child has closed its files, as a daemon does
        if self not in _ties:
            return
        reason = f"{self._grant._terms.what}, under which this process was forked, has ended"
        log.warning("%s", reason)
        # A pool of `multiprocessing` that was started within the block may serve later ones.
        module = self._fork[0].f_globals.get("__name__", "") if self._fork else ""
        if was_released and module.endswith(".popen_fork"):
            self.close(False)
        else:
            self._reason = reason
            self.scope.interrupt()


def _before() -> None:
    # The child of another thread or task does not do the block's work.
    _forking.ties = [tie for tie in list(_ties) if tie._worker == _worker()]
    for tie in _forking.ties:
        tie._prepare()


def _in_child() -> None:
    _ties[:] = getattr(_forking, "ties", [])
    for tie in _ties:
        tie._follow(sys._getframe().f_back)


at_fork(before=_before, after_in_child=_in_child)
