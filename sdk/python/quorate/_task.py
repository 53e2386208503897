"""Waits and grants for asyncio. Threads do the calls, so a busy event loop delays no renewal."""

import asyncio
from collections.abc import Callable
from concurrent.futures import Future
from inspect import isawaitable
from threading import Event, Thread

from ._grant import Grant
from ._lock import Claim, Lock
from ._nesting import Nested
from ._tie import Tie


async def in_pool[T](call: Callable[[Event], T]) -> T:
    """Runs a short operation in the loop's executor. A cancellation ends its retries."""
    stop = Event()
    try:
        return await asyncio.to_thread(call, stop)
    finally:
        stop.set()


async def in_thread[T](call: Callable[[Event], T], undo: Callable[[T], None] | None = None) -> T:
    """Runs a wait in its own thread, since waiters would fill an executor and block the holder.

    `undo` gets a result that arrives in spite of a cancellation.
    """
    stop = Event()
    result: Future[T] = Future()
    result.set_running_or_notify_cancel()

    def run() -> None:
        try:
            result.set_result(call(stop))
        except Exception as error:
            result.set_exception(error)

    def discard(done: Future[T]) -> None:
        if undo and not done.exception():
            Thread(target=undo, args=[done.result()]).start()

    Thread(target=run, daemon=True).start()
    try:
        return await asyncio.wrap_future(result)
    except asyncio.CancelledError:
        stop.set()
        result.add_done_callback(discard)
        raise


def _release(grant: Grant) -> None:
    grant._release()


class TaskBlock[G: Grant]:
    """An `async with` block under a grant. A loss cancels the block, as `asyncio.timeout` does."""

    def __init__(self, acquire: Callable[[Event], G]) -> None:
        self._acquire = acquire
        self._is_used = self._is_open = self._has_cancelled = self.was_lost = False
        self.grant: G | None = None

    async def __aenter__(self) -> G:
        task, loop = asyncio.current_task(), asyncio.get_running_loop()
        if self._is_used or task is None:
            raise RuntimeError("call client.lock() anew for each async with statement, in a task")
        self._is_used, self._task = True, task
        grant = await in_thread(self._acquire, _release)
        # The loop may have been blocked since the grant.
        while not grant.held:
            Thread(target=grant._release).start()
            grant = await in_thread(self._acquire, _release)
        self.grant, self._is_open = grant, True
        grant.on_lost(lambda: self._is_open and loop.call_soon_threadsafe(self._cancel))
        self._tie = Tie(grant, interrupts=True)
        grant._start()
        return grant

    def _cancel(self) -> None:
        if self._is_open:
            self._has_cancelled = self._task.cancel()

    async def __aexit__(self, _kind: object, error: BaseException | None, _trace: object) -> None:
        grant, self._is_open = self.grant, False
        if grant is None or grant._is_inherited:
            self._tie.close(False)
            return
        is_own = self._has_cancelled and self._task.uncancel() == 0
        is_own = is_own and isinstance(error, asyncio.CancelledError)
        loss = grant._finish()
        self._tie.close(loss is not None)
        await in_thread(lambda _: grant._settle(loss or error))
        if loss and (error is None or is_own or isinstance(error, Exception)):
            self.was_lost = True
            raise loss from error

    async def run(self, work: Callable[[G], object]) -> None:
        """Runs `work` as the block."""
        async with self as grant:
            if isawaitable(result := work(grant)):
                await result


class LockBlock(TaskBlock[Lock]):
    """An `async with` block under a lock, which does not wait for the blocks around it."""

    def __init__(self, claim: Claim) -> None:
        super().__init__(claim.acquire)
        self._claim = claim

    async def __aenter__(self) -> Lock:
        nested = Nested(self._claim, blocks_thread=False)
        self._acquire = nested.acquire
        return nested.enter(await super().__aenter__())
