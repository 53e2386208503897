"""An open request that keeps a lease while this process lives, even if none of its threads runs."""

import json
from contextlib import suppress
from time import monotonic

from ._http import Sidecar

# After so many bytes, the sidecar may have been waiting for room, and the newest line is to come.
BACKLOG = 4096
PATIENCE = 0.1


class Heartbeats:
    """The stream of a lease."""

    def __init__(self, sidecar: Sidecar, path: str, limit: float) -> None:
        self._link, self._asked = sidecar.connect(limit), monotonic()
        self._unread, self.valid_until, self.is_open = b"", 0.0, False
        try:
            # With HTTP/1.0, the lines come without the frames of chunks.
            head = f"POST {path} HTTP/1.0\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n"
            with suppress(OSError):
                self._link.sendall(head.encode())
                self._unread = self._link.recv(BACKLOG)
            self.is_open = self._unread[9:12] == b"200"
        finally:
            if not self.is_open:
                self.close()

    def read(self) -> None:
        """Takes in all lines that have arrived."""
        total = 0
        while self.is_open:
            try:
                self._link.settimeout(PATIENCE if total >= BACKLOG else 0)
                received = self._link.recv(16 * BACKLOG)
            except BlockingIOError, TimeoutError:
                return
            except OSError:
                received = b""
            total += len(received)
            *lines, self._unread = (self._unread + received).split(b"\n")
            for line in lines:
                # Headers and the last line promise nothing.
                with suppress(ValueError, KeyError):
                    beat = json.loads(line)
                    self.valid_until = self._asked + beat["elapsed"] + beat["validFor"]
            if not received:
                self.close()

    def close(self) -> None:
        """Lets the lease lapse, unless it is renewed."""
        self.is_open = False
        self._link.close()
