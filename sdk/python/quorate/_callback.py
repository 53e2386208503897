"""Keeps coroutines from the client for threads, where they would count as done without running."""

import inspect
from collections.abc import Callable

ADVICE = "quorate.Client cannot run a coroutine: use quorate.aio.Client"


def require_plain(callback: object) -> None:
    """Rejects an `async def` before anything is claimed for it."""
    if inspect.iscoroutinefunction(callback):
        raise TypeError(ADVICE)


def call_plain[A, T](callback: Callable[[A], T], argument: A) -> T:
    """Calls a function, and rejects a coroutine as its result."""
    result = callback(argument)
    if inspect.iscoroutine(result):
        result.close()
        raise TypeError(ADVICE)
    return result
