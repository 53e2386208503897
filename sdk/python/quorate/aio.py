"""The client for asyncio. Cancelling a task ends its wait, and gives back what it holds."""

from asyncio import gather
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager
from functools import partial
from inspect import isawaitable
from threading import Lock as Mutex
from threading import Thread

from . import _counter, _queue
from ._config import Config, Subscriber, read, read_next
from ._errors import Lost
from ._http import Sidecar, log
from ._lock import DEFAULT_TTL, Claim, Lock, wait_of
from ._task import LockBlock, TaskBlock, in_pool, in_thread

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
        return await self.submit(payload, name=name, delay=delay)

    async def submit(
        self, payload: str | bytes, *, name: str | None = None, delay: float = 0
    ) -> _queue.Sent:
        """The same as `send`, with a result whose `duplicate` is known to type checkers."""
        return await in_pool(lambda stop: self._queue(stop).submit(payload, name=name, delay=delay))

    async def work(
        self,
        handle: Callable[[_queue.Message], Awaitable[object]] | Callable[[_queue.Message], object],
        *,
        timeout: float | None = None,
    ) -> None:
        """Handles messages like `quorate.Queue.work`, until the task is cancelled.

        `handle` may be a plain function, which then runs in the event loop.
        """

        async def attempt(message: _queue.Message) -> None:
            # `gather` passes a cancellation on, even if the handler catches it and returns.
            if isawaitable(result := handle(message)):
                await gather(result)

        while True:
            block = TaskBlock(partial(self._queue()._receive, timeout=timeout))
            try:
                await block.run(attempt)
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
        cluster_quorum: str | None = None,
    ) -> AbstractAsyncContextManager[Lock]:
        """Holds a lock, or one of a semaphore's `permits`, during an `async with` block.

        Raises `Busy` after `wait`. A loss cancels the block, which then raises `Lost`.
        The lock stays taken for `min_hold` seconds after its grant, even if the block ends sooner.
        With a `min_hold`, the default `wait` is 0, and otherwise it has no limit.
        With `cluster_quorum`, it is the lock of all clusters of that ClusterQuorum.
        Without a `wait`, it raises `Busy` if the caller's own `with` block makes the wait endless.
        """
        wait = wait_of(wait, min_hold)
        claim = Claim(self._sidecar, name, ttl, wait, shared, permits, min_hold, cluster_quorum)
        return LockBlock(claim)

    async def lead(
        self,
        name: str,
        work: Callable[[Lock], Awaitable[object]] | Callable[[Lock], object],
        *,
        ttl: float = DEFAULT_TTL,
        cluster_quorum: str | None = None,
    ) -> None:
        """Runs `work` whenever this process is the leader, until it ends as the leader."""
        claim = Claim(self._sidecar, name, ttl, cluster_quorum=cluster_quorum, is_campaign=True)
        while True:
            block = LockBlock(claim)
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
        """Yields the current revision, and another one after each change. It refuses none."""
        config = await self.config(name)
        while True:
            yield config
            config = await in_thread(partial(read_next, self._sidecar, config))

    async def follow(self, name: str, callback: Callable[[Config], object]) -> None:
        """Calls and awaits `callback` like `quorate.Client.watch`, until the task is cancelled."""
        subscriber = Subscriber(self._sidecar, await self.config(name), None)
        # After a cancellation, a thread may still be using the stream.
        in_use = Mutex()

        def use[T](step: Callable[[], T]) -> Awaitable[T]:
            def alone(_: object) -> T:
                with in_use:
                    return step()

            return in_thread(alone)

        def end() -> None:
            subscriber.leave()
            with in_use:
                subscriber.disconnect()

        try:
            await use(subscriber.begin)
            first = config = subscriber.seen
            while True:
                try:
                    if isawaitable(result := callback(config)):
                        await result
                except Exception as error:
                    await use(partial(subscriber.answer, error))
                    if config is first:
                        raise
                    subscriber.log_refusal(error)
                else:
                    await use(partial(subscriber.answer, None))
                config = await use(subscriber.next)
        finally:
            Thread(target=end).start()
