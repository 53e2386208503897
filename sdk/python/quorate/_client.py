"""The client for threads and processes."""

from collections.abc import Callable
from contextlib import AbstractContextManager
from threading import Event

from ._block import Block
from ._callback import call_plain, require_plain
from ._config import Config, Watch, read
from ._counter import Counter
from ._errors import Lost, Stopped
from ._http import Sidecar, log
from ._leader import run_interruptibly
from ._lock import DEFAULT_TTL, Claim, Lock, wait_of
from ._nesting import acquire
from ._queue import Queue


class Client:
    """The pod's sidecar. Threads and forked processes may share a client.

    The address defaults to `QUORATE_URL`, and then to the socket of an injected sidecar.
    """

    def __init__(self, address: str | None = None) -> None:
        self._sidecar = Sidecar(address)

    def lock(
        self,
        name: str,
        *,
        wait: float | None = None,
        ttl: float = DEFAULT_TTL,
        shared: bool = False,
        permits: int | None = None,
        min_hold: float = 0,
        interrupt: bool = True,
        cluster_quorum: str | None = None,
    ) -> AbstractContextManager[Lock]:
        """Holds a lock, or one of a semaphore's `permits`, during a `with` block.

        Raises `Busy` after `wait`, and `Lost` if the lock ends before the block does. A loss
        interrupts the main thread. Other threads must use `check`, `sleep` or `on_lost`.
        The lock stays taken for `min_hold` seconds after its grant, even if the block ends sooner.
        With a `min_hold`, the default `wait` is 0, and otherwise it has no limit.
        With `cluster_quorum`, it is the lock of all clusters of that ClusterQuorum.
        Without a `wait`, it raises `Busy` if the caller's own `with` block makes the wait endless.
        """
        wait = wait_of(wait, min_hold)
        claim = Claim(self._sidecar, name, ttl, wait, shared, permits, min_hold, cluster_quorum)
        return Block(lambda: acquire(claim, Event()), interrupt)

    def lead(
        self,
        name: str,
        work: Callable[[Lock], object],
        *,
        ttl: float = DEFAULT_TTL,
        stop: Event | None = None,
        interrupt: bool = True,
        cluster_quorum: str | None = None,
    ) -> None:
        """Runs `work` whenever this process is the leader, and campaigns again after a loss.

        Ends when `work` returns or raises as the leader, or when `stop` is set during a campaign.
        A loss interrupts the main thread. In another thread, `work` gets an exception if it still
        runs when the lock expires.
        """
        require_plain(work)
        claim = Claim(self._sidecar, name, ttl, cluster_quorum=cluster_quorum, is_campaign=True)
        while True:
            block = Block(lambda: acquire(claim, stop or Event()), interrupt)
            try:
                with block as lock:
                    if block.lacks_signal:
                        run_interruptibly(work, lock)
                    else:
                        call_plain(work, lock)
                return
            except Stopped:
                return
            except Lost as loss:
                if not block.was_lost:
                    raise
                log.warning("%s; campaigning again", loss)

    def counter(self, name: str) -> Counter:
        """Returns the DistributedCounter of this name."""
        return Counter(self._sidecar, name)

    def queue(self, name: str) -> Queue:
        """Returns the DistributedQueue of this name."""
        return Queue(self._sidecar, name)

    def config(self, name: str) -> Config:
        """Returns all files of the revision that the pod has now."""
        return read(self._sidecar, name, Event())

    def watch(self, name: str, callback: Callable[[Config], object]) -> Watch:
        """Calls `callback` with the current revision, and then from a thread after each change.

        The pod counts as having a revision when `callback` returns. If it raises, the pod rejects
        the revision, and `callback` gets the previous one again.
        """
        return Watch(self._sidecar, name, callback)
