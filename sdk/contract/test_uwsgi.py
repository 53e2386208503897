"""A watch in the workers of uWSGI, which are forked without Python's hooks."""

import os
import re
import signal
import sys
import tempfile
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path

from world import DEADLINE, FOLDER, Case, Program, publish, until

UWSGI = "import pyuwsgi; pyuwsgi.run()"
APP = """
import os, quorate, uwsgi
def say(*words): os.write(1, f"{' '.join(map(str, words))}\\n".encode())
def text(config): return " ".join(file.hex() for file in config.files.values())
def reload(config):
    if b"bad" in config.files["a.yaml"]:
        raise ValueError
    say("config", text(config), os.getpid())
watch = quorate.Client().watch("web", reload)
uwsgi.post_fork_hook = lambda: say("forked", os.getpid())
def application(environ, start):
    start("200 OK", [])
    return [text(watch.current).encode()]
"""


class Uwsgi(Case):
    def setUp(self) -> None:
        self.pod = self.sidecar()
        self.published()

    def status(self) -> dict[str, object]:
        return dict(self.pod.call("GET", "configs/web"))

    def published(self) -> None:
        """Changes the config, and waits until the pod has the change."""
        expected = publish()
        file = Path(self.pod.directory, "web/a.yaml")
        until(lambda: file.exists() and file.read_bytes().hex() in expected.split(), expected)

    def serve(self, *options: str) -> Program:
        app = Path(tempfile.mkdtemp(dir=FOLDER), "app.py")
        app.write_text(APP)
        command = [sys.executable, "-c", UWSGI, "--processes=2", "--http-socket=127.0.0.1:0"]
        server = self.start(self.pod.url, *command, f"--wsgi-file={app}", *options)
        server.expect("config")
        server.expect("spawned uWSGI worker", 2)
        return server

    def answer(self, server: Program) -> str:
        address = re.findall(r"bound to TCP address (\S+)", server.log.read_text())[0]
        with closing(HTTPConnection(address, timeout=DEADLINE)) as link:
            link.request("GET", "/")
            return link.getresponse().read().decode()

    def test_all_workers_follow_and_can_refuse(self) -> None:
        for options in (
            ["--master"],
            [],
            ["--master", "--lazy-apps"],
            ["--master", "--py-call-uwsgi-fork-hooks"],
        ):
            with self.subTest(options):
                server = self.serve(*options)
                for _ in range(2):
                    good = publish()
                    server.expect(f"config {good}", 2)
                    until(lambda: "problem" not in self.status(), "the acceptance")
                self.assertEqual(len(set(server.said(f"config {good}"))), 2, server)
                self.assertEqual({self.answer(server) for _ in range(10)}, {good})
                self.assertEqual(len(server.said("forked")), 0 if "--lazy-apps" in options else 2)
                publish("bad")
                until(lambda: "refused" in str(self.status().get("problem")), server)
                server.kill()
                self.pod = self.sidecar()
                self.published()

    def test_a_replaced_worker_begins_with_the_newest_revision(self) -> None:
        server = self.serve("--master")
        # The workers may die before they answer, which is a refusal if no other subscriber is left.
        self.drive(self.pod.url, "main", "watch", "web").expect("config")
        newest = publish()
        for pid in server.expect(f"config {newest}", 2):
            os.kill(int(pid), signal.SIGKILL)
        self.assertEqual(self.answer(server), newest)
