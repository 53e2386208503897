"""The application of pod `c`, which answers the HTTP gate of features.yaml."""

import json
import threading
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer

from cluster import Programs, kubectl, own_address

PORT = 18466


class Handler(BaseHTTPRequestHandler):
    """Notes a request, and answers with the server's status."""

    server: Application

    def do_GET(self) -> None:
        self.server.requests.append((self.path, self.headers["X-Gate"]))
        self.send_response(self.server.status)
        self.end_headers()

    def log_message(self, *_: object) -> None:
        pass


class Application(ThreadingTCPServer):
    """The stored gate fixes the port, so each process listens on a loopback address of its own."""

    allow_reuse_address = daemon_threads = True

    def __init__(self, programs: Programs, address: str = "", status: int = 200) -> None:
        self.address = address or own_address()
        super().__init__((self.address, PORT), Handler)
        self.status = status
        self.requests: list[tuple[str, str]] = []
        programs.enter_context(self)
        threading.Thread(target=self.serve_forever, daemon=True).start()
        programs.callback(self.shutdown)

    def attach(self) -> None:
        """Gives the pod this server's address."""
        status = {"podIP": self.address, "podIPs": [{"ip": self.address}]}
        patch = json.dumps({"status": status})
        kubectl("patch", "pod/c", "--subresource=status", "--type=merge", "--patch", patch)

    def operator_options(self) -> list[str]:
        """Returns the options for features.yaml. Gates can reach nothing but this server."""
        return ["--workload-kinds=Deployment", f"--allowed-destinations={self.address}"]
