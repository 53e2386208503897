"""The client for asyncio. Cancelling a task ends its wait, and gives back what it holds."""

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager
from functools import partial

from . import _counter, _queue
from ._config import Config, read, read_next
from ._errors import Lost
from ._http import Sidecar, log
from ._lock import DEFAULT_TTL, Claim, Lock
from ._task import TaskBlock, in_pool, in_thread

__all__ = ["Client", "Counter", "Queue"]


class Counter:
    """A DistributedCounter. An operation with a `key` is done once, however often it is sent."""

    def __init__(self, sidecar: Sidecar, name: str) -> None:
        self._counter = partial(_counter.Counter, sidecar, name)

    async def get(self) -> int:
        """Returns the current value."""
        return await in_pool(lambda stop: self._counter(stop).get())

    async def add(self, by: int = 1, *, key: str | None = None) -> int:
        """Adds a number, which may be negative, and returns the new value."""
        return await in_pool(lambda stop: self._counter(stop).add(by, key=key))

    async def compare_and_set(self, expected: int, new: int, *, key: str | None = None) -> bool:
        """Sets the value if it is the expected one, and returns whether it was."""
        return await in_pool(
            lambda stop: self._counter(stop).compare_and_set(expected, new, key=key)
        )


class Queue:
    """A DistributedQueue."""

    def __init__(self, sidecar: Sidecar, name: str) -> None:
        self._queue = partial(_queue.Queue, sidecar, name)

    async def send(self, payload: str | bytes, *, name: str | None = None, delay: float = 0) -> str:
        """Sends a message like `quorate.Queue.send`, and returns its id."""
        return await in_pool(lambda stop: self._queue(stop).send(payload, name=name, delay=delay))

    async def work(self, handle: Callable[[_queue.Message], Awaitable[object]]) -> None:
        """Handles messages like `quorate.Queue.work`, until the task is cancelled."""
        while True:
            block = TaskBlock(self._queue()._receive)
            try:
                await block.run(handle)
            except Exception:
                if (message := block.grant) is None:
                    raise
                log.exception("attempt %d of message %s failed", message.attempts, message.id)


class Client:
    """The pod's sidecar, at the same address as for `quorate.Client`."""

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
    ) -> AbstractAsyncContextManager[Lock]:
        """Holds a lock, or one of a semaphore's `permits`, during an `async with` block.

        Raises `Busy` after `wait`. A loss cancels the block, which then raises `Lost`.
        The lock stays taken for `min_hold` seconds after its grant, even if the block ends sooner.
        """
        return TaskBlock(Claim(self._sidecar, name, ttl, wait, shared, permits, min_hold).acquire)

    async def lead(
        self, name: str, work: Callable[[Lock], Awaitable[object]], *, ttl: float = DEFAULT_TTL
    ) -> None:
        """Runs `work` whenever this process is the leader, until it ends as the leader."""
        while True:
            block = TaskBlock(Claim(self._sidecar, name, ttl).acquire)
            try:
                return await block.run(work)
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

    async def config(self, name: str) -> Config:
        """Returns all files of the revision that the pod has now."""
        return await in_pool(partial(read, self._sidecar, name))

    async def watch(self, name: str) -> AsyncIterator[Config]:
        """Yields the current revision, and another one after each change."""
        config = await self.config(name)
        while True:
            yield config
            config = await in_thread(partial(read_next, self._sidecar, config))
