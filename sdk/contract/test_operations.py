"""What every client does with a real sidecar, in every process model."""

import re
import subprocess
import sys
import time
from datetime import datetime

from world import (
    DEADLINE,
    FOLDER,
    MODELS,
    ROOT,
    Case,
    apply,
    go_build,
    kubectl,
    needs_cluster,
    publish,
    until,
)


class Operations(Case):
    def setUp(self) -> None:
        self.pod = self.sidecar()
        self.url = self.pod.url

    def test_contenders_exclude_each_other(self) -> None:
        apply("Counter", "contended")
        programs = [self.drive(self.sidecar().url, one, "contend", "contended") for one in MODELS]
        lines = [line for program in programs for line in program.expect("set", 6)]
        values, tokens = zip(*sorted(tuple(map(int, line.split())) for line in lines), strict=True)
        self.assertEqual(values, tuple(range(6 * len(MODELS))))
        self.assertEqual(list(tokens), sorted(set(tokens)))

    def test_modes_admit_their_number_of_holders(self) -> None:
        for mode, holders in ("exclusive", 1), ("permits", 2), ("shared", len(MODELS)):
            programs = self.drive_all(self.url, "hold", mode, mode)
            results = [program.expect("began|error")[0] for program in programs]
            self.assertEqual(sum(result.isdigit() for result in results), holders, programs)
            self.assertEqual(results.count("lock-busy"), len(MODELS) - holders, programs)

    @needs_cluster
    def test_a_revoked_lock_ends_its_work(self) -> None:
        programs = self.drive_all(self.url, "hold", "revoked", "shared")
        for program in programs:
            program.expect("work")
        kubectl("delete", "lease", "revoked")
        for program in programs:
            self.assertEqual(program.expect("error"), ["gone"])

    @needs_cluster
    def test_work_that_outlasts_its_lock_is_logged(self) -> None:
        programs = self.drive_all(self.url, "outlast", "outlasted", str(FOLDER / "never"))
        stopping = self.drive_all(self.url, "hold", "outlasted", "shared")
        for program in programs + stopping:
            program.expect("began")
        kubectl("delete", "lease", "outlasted")
        for program in programs:
            program.expect(".*work has not stopped")
        for program in stopping:
            self.assertEqual(program.said(".*work has not stopped"), [], program)

    def test_work_that_is_cut_off_is_not_acknowledged(self) -> None:
        apply("Queue", "cut-off", visibilityTimeout="1h")
        # Each of these handlers returns as if it had finished when it is told to stop.
        models = ("asyncio", "go", "java")
        workers = [self.drive(self.url, model, "consume", "cut-off", "quiet") for model in models]
        workers.append(self.drive(self.url, "go", "finish", "cut-off"))
        for _ in workers:
            self.pod.call("POST", "queues/cut-off/messages", payload="job")
        for worker in workers:
            worker.expect("began")
        for worker in workers:
            worker.process.terminate()
        for worker in workers:
            self.assertEqual(worker.wait(), 0, worker)
        self.assertEqual(self.states("cut-off"), ["Ready"] * len(models))

    def test_an_asyncio_worker_takes_a_plain_function(self) -> None:
        apply("Queue", "plain")
        self.pod.call("POST", "queues/plain/messages", payload="job")
        worker = self.drive(self.url, "asyncio", "consume", "plain", "plain")
        until(lambda: not self.states("plain"), worker)
        self.assertEqual(worker.said("message"), [f"1 {b'job'.hex()}"])

    def test_the_name_of_a_dead_letter_is_refused(self) -> None:
        apply("Queue", "named", maxAttempts=1)
        self.pod.call("POST", "queues/named/messages", payload="job", name="order-7-paid")
        message = self.pod.call("POST", "queues/named/receive", wait=DEADLINE)["messages"][0]
        self.pod.call("POST", f"queues/named/{message['receipt']}/release", delay=0)
        for program in self.drive_all(self.url, "send", "named", "order-7-paid"):
            self.assertEqual(program.expect("result|error"), ["dead-letter"], program)
            program.expect(".*queue redrive")

    def test_a_default_queue_has_more_than_five_attempts(self) -> None:
        queues = {model: f"patient-{model}" for model in MODELS}
        apply("Queue", *queues.values())

        def fail_four_times(queue: str) -> None:
            self.pod.call("POST", f"queues/{queue}/messages", payload="early")
            for _ in range(4):
                got = self.pod.call("POST", f"queues/{queue}/receive", wait=DEADLINE)["messages"][0]
                self.pod.call("POST", f"queues/{queue}/{got['receipt']}/release", delay=0)

        for model, queue in queues.items():
            fail_four_times(queue)
            self.drive(self.url, model, "consume", queue)
        expected = [{"early": 2}] * len(queues)
        until(lambda: list(map(self.delays, queues.values())) == expected, "the sixth attempts")

    def test_shutdown_gives_everything_back(self) -> None:
        apply("Queue", "shutdown", visibilityTimeout="1h", backoff={"initial": "1h"}, maxAttempts=1)
        for model in MODELS:
            self.pod.call("POST", "queues/shutdown/messages", payload=model)
        holders = self.drive_all(self.url, "hold", "shutdown", "shared")
        holders += self.drive_all(self.url, "consume", "shutdown", "slow")
        for program in holders:
            program.expect("began")
        waiters = self.drive_all(self.url, "lead", "shutdown")
        self.pod.expect_claims("shutdown", len(MODELS), len(MODELS))
        for programs, left in (waiters, len(MODELS)), (holders, 0):
            for program in programs:
                program.process.terminate()
                self.assertEqual(program.wait(), 0, program)
            self.pod.expect_claims("shutdown", left, 0)
        self.assertNotIn("a lock is lost", self.pod.log.read_text())
        until(lambda: self.states("shutdown") == ["Ready"] * len(MODELS), "released messages")
        self.assertEqual(self.delays("shutdown"), {})
        again = self.pod.call("POST", "queues/shutdown/receive", wait=DEADLINE)["messages"]
        self.assertEqual(again[0]["attempts"], 1)

    def delays(self, queue: str) -> dict[str, int]:
        """Returns the hours for which each payload is delayed."""
        hours = {}
        for message in self.pod.call("GET", f"queues/{queue}/messages")["messages"]:
            if end := message.get("delayedUntil"):
                seconds = datetime.strptime(end, "%Y-%m-%dT%H:%M:%S%z").timestamp() - time.time()
                hours[message["payload"]] = round(seconds / 3600)
        return hours

    def test_senders_handlers_and_queues_choose_delays(self) -> None:
        queues = {model: f"delays-{model}" for model in MODELS}
        apply("Queue", *queues.values(), backoff={"initial": "3h"})
        for model, queue in queues.items():
            for payload in "early", "flaky":
                self.pod.call("POST", f"queues/{queue}/messages", payload=payload)
            for task in "schedule", "consume":
                self.drive(self.url, model, task, queue)
        expected = [{"scheduled": 1, "early": 2, "flaky": 3}] * len(queues)
        until(lambda: list(map(self.delays, queues.values())) == expected, "the delays")

    def states(self, queue: str) -> list[str]:
        messages = self.pod.call("GET", f"queues/{queue}/messages")["messages"]
        return [message["state"] for message in messages]

    def test_a_key_counts_once_in_64_bits(self) -> None:
        apply("Counter", "keyed", initial=2**53, max=2**53 + 1)
        for program in self.drive_all(self.url, "add", "keyed", "order-7"):
            self.assertEqual(program.expect("result"), [str(2**53 + 1)])
        for program in self.drive_all(self.url, "add", "keyed"):
            self.assertEqual(program.expect("error"), ["bounds"])

    def test_mistakes_fail_instead_of_being_retried(self) -> None:
        for task, name, kind in (
            ("consume", "missing", "unknown"),
            ("watch", "missing", "unknown"),
            ("add", "a/add?ü", "invalid"),
            ("lead", "", "invalid"),
        ):
            for program in self.drive_all(self.url, task, name):
                self.assertEqual(program.expect("error"), [kind], program)

    def test_a_sender_learns_of_a_duplicate(self) -> None:
        apply("Queue", "duplicates")
        for model in MODELS:
            for is_duplicate in "false", "true":
                sender = self.drive(self.url, model, "submit", "duplicates", model)
                self.assertEqual(sender.expect("result"), [is_duplicate], model)

    def test_a_failed_message_comes_again(self) -> None:
        apply("Queue", *MODELS, visibilityTimeout="1h")
        for model in MODELS:
            self.pod.call("POST", f"queues/{model}/messages", payload="flaky")
            senders = [self.drive(self.url, sender, "send", model, "a") for sender in (model, "go")]
            self.assertEqual(*(sender.expect("result") for sender in senders))
        flaky = b"flaky".hex()
        for worker in [self.drive(self.url, model, "consume", model) for model in MODELS]:
            self.assertCountEqual(
                worker.expect("message", 3), [f"1 {flaky}", "1 ff00", f"2 {flaky}"]
            )
        until(lambda: not any(map(self.states, MODELS)), "acknowledgements")

    @needs_cluster
    def test_loops_outlast_a_restart_on_the_socket(self) -> None:
        apply("Queue", "restart")
        socket = f"unix:{FOLDER}/api.sock"
        pod, watchers = self.sidecar(socket), self.drive_all(socket, "watch", "web")
        workers = self.drive_all(socket, "consume", "restart", "slow")
        first = publish()
        for watcher in watchers:
            watcher.expect(f"config {first}")
        pod.kill()
        workers += [self.drive(socket, model, "lead", f"restart-{model}") for model in MODELS]
        second = publish()
        self.sidecar(socket)
        for watcher in watchers:
            watcher.expect(f"config {second}")
            self.assertEqual(watcher.said("config")[-2:], [first, second])
            self.pod.call("POST", "queues/restart/messages", payload="job")
        for worker in workers:
            worker.expect("began")

    def test_the_shell_example_leaves_no_watchdog(self) -> None:
        # The pipe stays open until every process of the example has ended.
        command = 'for run in 1 2 3; do sh "$0"; done 2>&1 | cat'
        program = self.start(
            self.url, "sh", "-c", command, ROOT / "docs/examples/local-api/lock.sh"
        )
        program.wait()
        self.assertRegex(program.log.read_text(), r"\A(working under token \d+\n){3}\Z")

    def test_the_documented_leaders_take_turns(self) -> None:
        page = (ROOT / "docs/coordination/clients.md").read_text()
        python, go = (re.findall(f"```{tag}\n(.*?)```", page, re.S)[0] for tag in ("python", "go"))
        self.assertLessEqual(python.count("\n"), 10)
        self.assertLessEqual(go.partition("func main")[2].count("\n"), 10)
        folder = FOLDER / "leader"
        folder.mkdir()
        (folder / "main.go").write_text(go)
        (folder / "go.mod").write_text("module leader\ngo 1.22\n")
        # The page's commands must work from a clone, without a download.
        (FOLDER / "quorate").symlink_to(ROOT)
        install = "".join(re.findall(r"(?m)^    (go .*\n)", page))
        subprocess.run(["env", "GOPROXY=off", "sh", "-ec", install], cwd=folder, check=True)
        program = go_build(folder)
        first = self.start(self.url, sys.executable, "-Bc", python)
        term = int(first.expect("leading in term")[0])
        second = self.start(self.url, program)
        self.pod.expect_claims("scheduler", 1, 1)
        first.process.terminate()
        self.assertGreater(int(second.expect("leading in term")[0]), term)
