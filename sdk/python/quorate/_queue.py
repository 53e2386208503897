"""Queues and their workers."""

from base64 import b64decode, b64encode
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from math import ceil, inf
from threading import Event
from time import monotonic
from typing import Any

from ._block import Block
from ._callback import call_plain, require_plain
from ._errors import Error, Lost, Stopped, Unavailable, Uncertain
from ._grant import OVERTIME, RELEASE_LIMIT, Grant, Terms
from ._http import CALL_LIMIT, Backoff, Request, Sidecar, log, path_of, retry

RECEIVE_WAIT = 60.0
# Unless the queue has a back-off, the delay after a failure doubles up to 256 s.
MOST_DOUBLINGS = 8
# Without a timeout, a handler is reported after so many visibility timeouts.
SUSPICIOUS = 10
# The exit codes of an orderly shutdown: success, SIGINT and SIGTERM.
ORDERLY = (None, 0, 130, 143)


class Retry(Exception):
    """Raised by a handler to get its message again after `delay` seconds, as the next attempt."""

    def __init__(self, delay: float) -> None:
        super().__init__(delay)
        self.delay = max(delay, 0)


class Sent(str):
    """A message's id. With `duplicate`, the queue knew its name, and kept the earlier message."""

    duplicate: bool = False


class Message(Grant):
    """A received message. `attempts` counts from 1, without deliveries that were given back."""

    def __init__(self, sidecar: Sidecar, queue: str, fields: dict[str, Any], asked: float) -> None:
        self.id: str = fields["id"]
        self.name: str | None = fields.get("name")
        self.attempts: int = fields["attempts"]
        self.payload: bytes = fields.get("payload", "").encode() or b64decode(
            fields.get("binaryPayload", "")
        )
        self._path = path_of("queues", queue, fields["receipt"])
        self._backoff: float = fields.get("backoff", 2 ** min(self.attempts, MOST_DOUBLINGS))
        # Unfinished work has not failed, so the queue's back-off does not apply.
        self._at_once = {"delay": 0} if "backoff" in fields else {}
        # Renewals name their timeout, so that a change of the queue cannot cut a promise short.
        ttl = max(ceil(fields["validFor"]), 1)
        terms = Terms(
            sidecar,
            what=f"message {self.id}",
            ttl=ttl,
            longest_pause=inf,
            renewal=Request("POST", f"{self._path}/extend", {"visibility": ttl}),
            release=Request("POST", f"{self._path}/release", {"keepAttempt": True}),
        )
        super().__init__(terms, fields["token"], asked + fields["validFor"])
        self._suspicious_at = monotonic() + SUSPICIOUS * ttl

    @property
    def text(self) -> str:
        """The payload as text."""
        return self.payload.decode()

    def _settle(self, error: BaseException | None) -> None:
        sidecar = self._terms.sidecar
        try:
            if error is None:
                retry(lambda: sidecar.call(Request("POST", f"{self._path}/ack")), idempotent=True)
            elif isinstance(error, Exception) and not isinstance(error, Lost):
                delay = error.delay if isinstance(error, Retry) else self._backoff
                sidecar.call(replace(self._terms.release, body={"delay": delay}))
            elif self._reason == OVERTIME:
                sidecar.call(replace(self._terms.release, body={"delay": self._backoff}))
            elif self._is_blameless(error):
                self._release()
            else:
                release = replace(self._terms.release, body=self._at_once, limit=RELEASE_LIMIT)
                sidecar.call(release)
        except Error as failure:
            log.warning("message %s may be redelivered: %s", self.id, failure)

    def _is_blameless(self, error: BaseException) -> bool:
        """Whether a shutdown or an outage has ended the work. What the message may cause counts."""
        if isinstance(error, Lost):
            return self._is_cut_off
        return not isinstance(error, SystemExit) or error.code in ORDERLY

    def _attend(self, limit: float) -> None:
        if monotonic() > self._suspicious_at and self._time_limit == inf:
            self._suspicious_at = inf
            log.warning("the handler of message %s may hang: give work() a timeout", self.id)


class Queue:
    """A DistributedQueue."""

    def __init__(self, sidecar: Sidecar, name: str, stop: Event | None = None) -> None:
        self._sidecar, self._name, self._stop = sidecar, name, stop

    def send(self, payload: str | bytes, *, name: str | None = None, delay: float = 0) -> str:
        """Sends a message and returns its id. One with a `name` is in the queue only once.

        The message is not delivered until `delay` has passed. The id is a `Sent`.
        """
        return self.submit(payload, name=name, delay=delay)

    def submit(self, payload: str | bytes, *, name: str | None = None, delay: float = 0) -> Sent:
        """The same as `send`, with a result whose `duplicate` is known to type checkers."""
        body: dict[str, Any] = {"name": name}
        if delay > 0:
            body["delay"] = delay
        if isinstance(payload, str):
            body["payload"] = payload
        else:
            body["binaryPayload"] = b64encode(payload).decode()
        request = Request("POST", path_of("queues", self._name, "messages"), body)
        sent = retry(lambda: self._sidecar.call(request), idempotent=bool(name), stop=self._stop)
        result = Sent(sent["id"])
        result.duplicate = bool(sent.get("duplicate"))
        return result

    def work(
        self,
        handle: Callable[[Message], object],
        *,
        stop: Event | None = None,
        interrupt: bool = True,
        timeout: float | None = None,
    ) -> None:
        """Handles one message after the other, until `stop` is set.

        A message is acknowledged when `handle` returns. If it raises an exception, that is logged,
        and the message is redelivered after a growing delay, or after that of a `Retry`.
        After `timeout` seconds, a handler is stopped as at a loss, and has failed.
        """
        require_plain(handle)
        with suppress(Stopped):
            while True:
                _process(self._receive(stop or Event(), timeout), handle, interrupt)

    def _receive(self, stop: Event, timeout: float | None) -> Message:
        if timeout is not None and not timeout > 0:
            raise ValueError(f"queue {self._name}: timeout must be above 0, or None for no limit")
        path, backoff = path_of("queues", self._name, "receive"), Backoff(stop)
        while not stop.is_set():
            # A first answer that comes at once tells missing rights from a later outage.
            wait = RECEIVE_WAIT if self._sidecar.has_served(path) else 0
            request = Request("POST", path, {"wait": wait}, limit=wait + CALL_LIMIT, stop=stop)
            try:
                asked = monotonic()
                for fields in self._sidecar.call(request)["messages"]:
                    message = Message(self._sidecar, self._name, fields, asked)
                    message._confirm(stop)
                    message._time_limit = monotonic() + (timeout or inf)
                    return message
            except (Unavailable, Uncertain, Lost) as error:
                backoff.pause(error)
            except Error as error:
                if not backoff.is_starting(error):
                    raise
                backoff.pause(error)
        raise Stopped


def _process(message: Message, handle: Callable[[Message], object], interrupt: bool) -> None:
    try:
        with Block(lambda: message, interrupt):
            call_plain(handle, message)
    except Exception:
        if message._is_inherited:
            raise
        log.exception("attempt %d of message %s failed", message.attempts, message.id)
