"""What only Python has: forks, interrupts and coroutines."""

import asyncio
import os
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import quorate
import quorate.aio
from world import DEADLINE, Case, kubectl, publish, until


def shown(config: quorate.Config) -> str:
    return " ".join(content.hex() for content in config.files.values())


class Python(Case):
    def setUp(self) -> None:
        self.pod = self.sidecar()
        self.client, self.aio = quorate.Client(self.pod.url), quorate.aio.Client(self.pod.url)

    def test_a_child_neither_holds_nor_releases(self) -> None:
        child, held = None, True
        try:
            with self.client.lock("forked") as lock:
                child = os.fork()
                held = lock.held
                if child:
                    self.assertEqual((os.waitpid(child, 0)[1], held), (0, True))
                    self.assertEqual(len(self.pod.call("GET", "locks/forked")["holders"]), 1)
        finally:
            if child == 0:
                os._exit(held)

    def test_a_watch_goes_on_in_a_child(self) -> None:
        with self.client.watch("web", lambda _: None) as watch:
            if not (child := os.fork()):
                try:
                    expected = publish()
                    until(lambda: shown(watch.current) == expected, "the change")
                    os._exit(0)
                finally:
                    os._exit(1)
            self.assertEqual(os.waitpid(child, 0)[1], 0)

    def test_a_watch_outlasts_a_failing_callback(self) -> None:
        failing = threading.Event()

        def parse(config: quorate.Config) -> None:
            if failing.is_set():
                raise ValueError(config.files)

        with self.client.watch("web", parse) as watch, self.assertLogs("quorate", "ERROR") as logs:
            failing.set()
            bad = publish()
            self.assertNotIn("x: ", until(lambda: logs.output, "the failure")[0])
            self.assertNotEqual(shown(watch.current), bad)
            failing.clear()
            good = publish()
            until(lambda: shown(watch.current) == good, "the next revision")

    def test_a_loss_unwinds_to_its_own_block(self) -> None:
        called = threading.Event()
        with self.assertRaisesRegex(quorate.Lost, "lock outer"), self.client.lock("outer") as outer:
            outer.on_lost(called.set)
            with self.assertRaisesRegex(quorate.Lost, "lock inner"), self.client.lock("inner"):
                kubectl("delete", "lease", "inner")
                time.sleep(DEADLINE)
            self.assertFalse(called.is_set())
            with self.client.lock("innocent", ttl=600):
                kubectl("delete", "lease", "outer")
                subprocess.run(["sleep", str(DEADLINE)], check=True)
                called.clear()
        self.assertTrue(called.wait(DEADLINE))
        self.pod.expect_claims("innocent", 0, 0)

    def test_an_error_of_the_leader_ends_its_term(self) -> None:
        with self.assertRaises(ZeroDivisionError):
            self.client.lead("failing", lambda _: 1 / 0, ttl=600)
        self.pod.expect_claims("failing", 0, 0)

    def test_a_limited_wait_ends_as_busy(self) -> None:
        with (
            self.client.lock("a"),
            self.assertRaises(quorate.Busy),
            self.client.lock("a", wait=0.01),
        ):
            self.fail("locks are not reentrant")

    def test_waiting_tasks_block_nothing_and_withdraw(self) -> None:
        async def scenario() -> None:
            asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(1))
            async with self.aio.lock("tasks", ttl=600):
                tasks = [asyncio.create_task(self.aio.lead("tasks", self.fail)) for _ in range(3)]
                await asyncio.to_thread(self.pod.expect_claims, "tasks", 1, 3)
                self.assertEqual((await self.aio.config("web")).name, "web")
                for task in tasks:
                    task.cancel()
                await asyncio.to_thread(self.pod.expect_claims, "tasks", 1, 0)

        asyncio.run(scenario())
        self.pod.expect_claims("tasks", 0, 0)

    def test_misuse_is_explained(self) -> None:
        with self.assertRaisesRegex(TypeError, "quorate.aio"):
            self.client.queue("any").work(asyncio.sleep)
        with self.assertRaisesRegex(TypeError, "quorate.aio"):
            self.client.lead("any", lambda _: asyncio.sleep(0))
        for address in ("unix:api.sock", "https://localhost:1", "localhost"):
            with self.assertRaisesRegex(ValueError, "not the address of a sidecar"):
                quorate.Client(address)
