"""Locks, leaders, counters, queues and configs through Quorate's sidecar.

`Client` is for threads and processes, and `quorate.aio.Client` for asyncio. Times are in seconds.
"""

from . import aio
from ._client import Client
from ._config import Config, Watch
from ._counter import Counter
from ._errors import Busy, Error, Lost, Unavailable, Uncertain
from ._grant import Grant
from ._lock import Lock
from ._queue import Message, Queue, Retry, Sent

__all__ = [
    "Busy",
    "Client",
    "Config",
    "Counter",
    "Error",
    "Grant",
    "Lock",
    "Lost",
    "Message",
    "Queue",
    "Retry",
    "Sent",
    "Unavailable",
    "Uncertain",
    "Watch",
    "aio",
]
