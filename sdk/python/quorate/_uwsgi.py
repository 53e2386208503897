"""uWSGI forks its workers without telling Python."""

import os
import sys
from collections.abc import Callable
from functools import cache
from types import ModuleType
from typing import Any


def _server() -> Any:
    """Returns the module that uWSGI gives the programs which it runs, or None."""
    server = sys.modules.get("uwsgi")
    return server if hasattr(server, "masterpid") else None


def will_fork() -> bool:
    """Whether workers are yet to be forked from this process.

    It must start no thread, because a worker hangs if one has the interpreter's lock at the fork.
    """
    if not (server := _server()):
        return False
    master = server.masterpid()
    return bool(os.getpid() == master if master else server.worker_id() == 0)


@cache
def after_fork(hook: Callable[[], None]) -> None:
    """Has each worker call `hook` before it serves, after the application's own hook."""

    def chained(own: Callable[[], object] | None) -> Callable[[], None]:
        def both() -> None:
            try:
                if own:
                    own()
            finally:
                hook()

        return both

    class Server(ModuleType):
        # uWSGI has room for one hook, and importing uwsgidecorators replaces it.
        def __setattr__(self, name: str, value: Any) -> None:
            super().__setattr__(name, chained(value) if name == "post_fork_hook" else value)

    server = _server()
    server.__class__ = Server
    server.post_fork_hook = getattr(server, "post_fork_hook", None)
