"""A `with` block under a grant. A loss interrupts the main thread, as Ctrl-C does."""

import threading
from collections.abc import Callable

from ._errors import Lost
from ._grant import Grant
from ._interrupt import SHIELDED, Scope
from ._tie import Tie


class Block[G: Grant]:
    """Acquires a grant, renews it during the block, and gives it back."""

    def __init__(self, acquire: Callable[[], G], interrupt: bool) -> None:
        self._acquire, self._interrupts = acquire, interrupt
        self._used = threading.Lock()
        self._scope = Scope(lambda: not self._grant.held)
        self.was_lost = False

    @property
    def lacks_signal(self) -> bool:
        """Whether the block is to be interrupted, and no signal can do that."""
        return self._interrupts and not self._scope.is_open

    def __enter__(self) -> G:
        if not self._used.acquire(blocking=False):
            raise RuntimeError("call client.lock() anew for each with statement")
        self._grant = self._acquire()
        self._begin()
        return self._grant

    def _begin(self) -> None:
        if self._interrupts:
            self._scope.open()
            self._grant._callbacks.append(self._scope.interrupt)
        self._tie = Tie(self._grant, self._interrupts)
        self._grant._start()

    def __exit__(self, _kind: object, error: BaseException | None, _trace: object) -> None:
        self._scope.close()
        if self._grant._is_inherited:
            self._tie.close(False)
            if error and error is self._tie.scope.raised:
                raise Lost(str(error), "gone") from error
            return
        loss = self._grant._finish()
        self._tie.close(loss is not None)
        self._grant._settle(loss or error)
        if loss and (error is None or error is self._scope.raised or isinstance(error, Exception)):
            self.was_lost = True
            raise loss from error


SHIELDED[Block.__enter__.__code__] = False
SHIELDED[Block._begin.__code__] = SHIELDED[Block.__exit__.__code__] = True
