"""Keeps a forked child from holding its parent's connections open, and with them its locks."""

import os
import socket
from collections.abc import Callable
from contextlib import suppress
from weakref import WeakSet

_private: WeakSet[socket.socket] = WeakSet()


def at_fork(**hooks: Callable[[], object]) -> None:
    """Registers hooks like `os.register_at_fork`, which Windows lacks."""
    if hasattr(os, "register_at_fork"):
        os.register_at_fork(**hooks)


def private(link: socket.socket) -> socket.socket:
    """Returns the socket, which is at its end in every forked child."""
    _private.add(link)
    return link


def _disconnect() -> None:
    if not _private:
        return
    # Closing them would free their numbers for other files, while their objects live on.
    ended, peer = socket.socketpair()
    with ended, peer:
        for link in list(_private):
            with suppress(OSError):
                os.dup2(ended.fileno(), link.fileno(), inheritable=False)
    _private.clear()


at_fork(after_in_child=_disconnect)
