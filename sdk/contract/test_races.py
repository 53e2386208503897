"""Responses that a real sidecar gives only by chance, played from a script."""

import json
import threading
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

from world import FOLDER, Case, Program, until

NO_ANSWER = None
FILES = [{"path": "a.yaml"}, {"path": "b/c.yaml"}]


def problem(status: int, kind: str) -> dict[str, object]:
    return {"status": status, "type": f"tag:quorate.io,2026:{kind}", "detail": kind}


class Player(BaseHTTPRequestHandler):
    """Sends the next answer of the script. A text is a file, and the hash of its revision."""

    def play(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
        if self.path.endswith("/hold"):  # only Python asks for it, and can do without
            self.send_error(404)
            return
        self.server.requests.append((self.path, self.headers["Idempotency-Key"], body))
        if (answer := next(self.server.answers, NO_ANSWER)) is NO_ANSWER:
            return
        if isinstance(answer, str):
            self.send_response_only(200)
            self.send_header("Quorate-Hash", answer)
        else:
            self.send_response_only(answer.get("status", 200))
            self.send_header("Content-Type", "application/problem+json")
            answer = json.dumps(answer)
        with suppress(ConnectionError):  # a client need not read a file of another revision
            self.end_headers()
            self.wfile.write(answer.encode())

    def log_message(self, *_: object) -> None:
        pass

    do_GET = do_POST = do_PUT = do_DELETE = play


class Races(Case):
    def play(self, answers: list[Any], *task: str) -> Iterator[tuple[Program, list[Any]]]:
        for model in ("main", "asyncio", "go", "java"):
            server = HTTPServer(("127.0.0.1", 0), Player)
            server.answers, server.requests = iter(answers), []
            threading.Thread(target=server.serve_forever, args=[0.02], daemon=True).start()
            self.addCleanup(server.server_close)
            self.addCleanup(server.shutdown)
            yield self.drive(f"127.0.0.1:{server.server_port}", model, *task), server.requests

    def test_a_pod_without_a_sidecar_learns_what_it_needs(self) -> None:
        for program in self.drive_all(f"unix:{FOLDER}/missing.sock", "lead", "a"):
            program.expect(".*created with the annotation quorate.io/api=unix")

    def test_an_unanswered_write_is_not_repeated(self) -> None:
        for task in ("add", "send"):
            for program, requests in self.play([problem(503, "unavailable"), NO_ANSWER], task, "a"):
                self.assertEqual(program.expect("error"), ["uncertain"])
                self.assertEqual(len(requests), 2)

    def test_a_write_with_a_key_is_repeated(self) -> None:
        answers = [NO_ANSWER, problem(504, "uncertain"), {"value": 7}]
        for program, requests in self.play(answers, "add", "a", "key"):
            self.assertEqual(program.expect("result"), ["7"])
            self.assertEqual(requests, [("/v1/counters/a/add", "key", {"by": 1})] * 3)

    def test_files_of_two_revisions_are_never_mixed(self) -> None:
        one, two, three = ({"revision": n, "hash": str(n), "files": FILES} for n in (1, 2, 3))
        answers = [one, "1", "2", two, "2", problem(404, "unknown"), three, "3", "3"]
        for program, _ in self.play(answers, "watch", "web"):
            self.assertEqual(program.expect("config"), [b"33".hex(" ")])

    def test_no_work_begins_under_a_spent_grant(self) -> None:
        answers = [{"lease": "secret", "token": 1, "validFor": 1}, problem(404, "unknown")]
        for program, _ in self.play(answers, "hold", "a"):
            self.assertEqual(program.expect("began|error"), ["gone"])
            self.assertNotIn("secret", program.log.read_text())

    def test_a_release_is_repeated_until_it_has_a_definite_answer(self) -> None:
        granted = {"lease": "secret", "token": 1, "validFor": 3600}
        outage = [NO_ANSWER, problem(503, "unavailable"), problem(502, "rejected")]
        answers = [granted, *outage, problem(400, "invalid")]
        # The folder exists, so the job ends at once.
        for program, requests in list(self.play(answers, "serve", "a", str(FOLDER))):
            program.expect(".*left to expire")
            self.assertEqual(program.said("result"), ["closed"])
            self.assertEqual([path for path, _, _ in requests[1:]], ["/v1/locks/a/secret"] * 4)
            self.assertNotIn("secret", program.log.read_text())

    def test_a_failure_delays_its_message(self) -> None:
        message = {"id": "m", "receipt": "r", "token": 1, "validFor": 600, "attempts": 1}
        answers = [{"messages": [{**message, "payload": "flaky"}]}]
        for program, requests in self.play(answers, "consume", "a"):
            sent = until(lambda requests=requests: requests[1:], program)
            self.assertEqual(sent[0], ("/v1/queues/a/r/release", None, {"delay": 2}))

    def test_a_message_without_time_is_released(self) -> None:
        message = {"id": "m", "receipt": "r", "token": 1, "validFor": 0, "attempts": 1}
        answers = [{"messages": [message]}, *[{"validFor": 0, "messages": []}] * 40]
        for program, requests in list(self.play(answers, "consume", "a")):
            release = ("/v1/queues/a/r/release", None, {"keepAttempt": True})
            until(partial(requests.count, release), program)
            self.assertLess(requests.index(release), 40)
            self.assertEqual(requests[1][2], {"visibility": 1})
            self.assertEqual(program.said("message"), [])

    def test_a_queue_that_has_worked_is_waited_for(self) -> None:
        message = {"id": "m", "receipt": "r", "token": 1, "validFor": 600, "attempts": 1}
        outage = [problem(404, "unknown"), problem(502, "rejected")]
        answers = [{"messages": []}, *outage, {"messages": [message]}, *outage, {}]
        for program, requests in list(self.play(answers, "consume", "a")):
            until(lambda requests=requests: requests[7:], program)
            paths = [path.rpartition("/")[2] for path, _, _ in requests]
            self.assertEqual(paths[:8], ["receive"] * 4 + ["ack"] * 3 + ["receive"])
