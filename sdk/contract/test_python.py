"""What only Python has: forks, interrupts and coroutines."""

import asyncio
import contextvars
import os
import re
import subprocess
import sys
import threading
import time
import unittest
from collections.abc import AsyncIterator, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager, contextmanager
from http.client import HTTPConnection
from typing import Any
from unittest import mock

import quorate
import quorate.aio
from quorate._lock import Claim
from world import DEADLINE, FOLDER, Case, kubectl, needs_cluster, publish, until

WEB_APP = """
import time, quorate
client, inside = quorate.Client(), []
def app(environ, start):
    with client.lock("order:7"):
        inside.append(1)
        time.sleep(0.2)
        start("200 OK" if len(inside) == 1 else "500 Overlap", [])
        inside.clear()
    return []
"""
FORKING = """
import multiprocessing, os, time, quorate
def say(word): os.write(1, f"{word}\\n".encode())
try:
    with quorate.Client().lock("forking"):
        pool = multiprocessing.get_context("fork").Pool(1)
        if not (child := os.fork()):
            time.sleep(600)
except quorate.Lost:
    say("stopped")
    os._exit(0)
os.waitpid(child, 0)
say(f"result {pool.apply(os.getpid) == pool._pool[0].pid and pool._pool[0].name}")
"""
WINDOWS = """
import asyncio, os, signal, socket
loop = asyncio.new_event_loop()
del os.fork, os.register_at_fork, signal.SIGURG, signal.pthread_kill, socket.AF_UNIX
import quorate
with quorate.Client().lock("windows"):
    print("result", loop.run_until_complete(quorate.aio.Client().config("web")).name)
quorate.Client("unix:/none").config("web")
"""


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

    def test_a_child_stops_when_its_parent_releases(self) -> None:
        program = self.start(self.pod.url, sys.executable, "-SBc", FORKING)
        program.expect("stopped")
        # A pool may serve later blocks, so its worker is only told.
        self.assertEqual(program.expect("result"), ["ForkPoolWorker-1"], program)

    def test_it_needs_nothing_that_windows_lacks(self) -> None:
        program = self.start(self.pod.url, sys.executable, "-SBc", WINDOWS)
        self.assertEqual(program.expect("result"), ["web"])
        self.assertIn("no Unix sockets: set QUORATE_URL", program.expect("quorate._errors")[0])

    @needs_cluster
    def test_gunicorn_with_gevent_may_preload_it(self) -> None:
        (FOLDER / "web_app.py").write_text(WEB_APP)
        options = ["--bind=127.0.0.1:0", "--worker-class=gevent", "--preload", f"--chdir={FOLDER}"]
        command = [sys.executable, "-m", "gunicorn", "--no-control-socket", *options, "web_app:app"]
        server = self.start(self.pod.url, *command)
        address = until(lambda: re.search(r"at: http://(\S+)", server.log.read_text()), server)[1]
        links = [HTTPConnection(address, timeout=DEADLINE) for _ in range(3)]
        for link in links:
            self.addCleanup(link.close)
            link.request("GET", "/")
        self.assertEqual([link.getresponse().status for link in links], [200] * 3, server)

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
        def parse(config: quorate.Config) -> None:
            if b"bad" in config.files["a.yaml"]:
                raise ValueError(config.files)

        with self.client.watch("web", parse) as watch, self.assertLogs("quorate", "ERROR") as logs:
            bad = publish("bad")
            self.assertNotIn("x: ", until(lambda: logs.output, "the failure")[0])
            self.assertNotEqual(shown(watch.current), bad)
            good = publish()
            until(lambda: shown(watch.current) == good, "the next revision")

    @needs_cluster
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

    def test_a_pool_thread_waits_for_the_block_of_another_request(self) -> None:
        # This is how FastAPI runs a dependency that yields.
        first, second = self.client.lock("pooled"), self.client.lock("pooled")
        with ThreadPoolExecutor(1) as pool:
            pool.submit(contextvars.copy_context().run, first.__enter__).result()
            waiting = pool.submit(contextvars.copy_context().run, second.__enter__)
            try:
                self.pod.expect_claims("pooled", 1, 1)
            finally:
                first.__exit__(None, None, None)
            self.assertTrue(waiting.result().held)
            second.__exit__(None, None, None)

    def test_a_thread_waits_for_the_lock_that_it_has_handed_over(self) -> None:
        def finish(held: ExitStack) -> None:
            with held:
                self.pod.expect_claims("handed", 1, 1)

        with ThreadPoolExecutor(1) as pool, ExitStack() as stack:
            first = stack.enter_context(self.client.lock("handed", interrupt=False))
            job = pool.submit(finish, stack.pop_all())
            with self.assertLogs("quorate", "WARNING"), self.client.lock("handed") as second:
                self.assertGreater(second.token, first.token)
            job.result()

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


class Nesting(unittest.IsolatedAsyncioTestCase):
    """Who fails as busy, who waits, and who is warned. No sidecar takes part."""

    def setUp(self) -> None:
        self.client, self.aio = quorate.Client("localhost:1"), quorate.aio.Client("localhost:1")
        self.is_contended = True
        for patch in (
            mock.patch.object(Claim, "acquire", lambda claim, _: self.grant(claim)),
            mock.patch.object(quorate.Lock, "_start"),
            mock.patch.object(quorate.Lock, "_release"),
            mock.patch("quorate._http.log.warning"),
        ):
            self.warning = patch.start()
            self.addCleanup(patch.stop)

    def grant(self, claim: Claim) -> quorate.Lock:
        """Acts as if others released the lock later than any limit."""
        if self.is_contended and claim.wait is not None:
            raise quorate.Busy("others hold it")
        return quorate.Lock(mock.Mock(ttl=0), 1, float("inf"))

    def outcome(self, error: quorate.Busy | None = None) -> str:
        was_warned = self.warning.called
        self.warning.reset_mock()
        if error:
            return "busy" if "would wait for itself" in str(error) else "times out"
        return "warns" if was_warned else "waits"

    def ask(self, **options: Any) -> str:
        try:
            with self.client.lock("a", **options):
                return self.outcome()
        except quorate.Busy as error:
            return self.outcome(error)

    async def ask_async(self, **options: Any) -> str:
        try:
            async with self.aio.lock("a", **options):
                return self.outcome()
        except quorate.Busy as error:
            return self.outcome(error)

    def holding(self) -> Iterator[None]:
        with self.client.lock("a"):
            yield

    async def holding_async(self) -> AsyncIterator[None]:
        await asyncio.sleep(0)
        async with self.aio.lock("a"):
            yield

    def take(self, block: Any) -> None:
        """Enters a block whose end is left to someone else."""
        block.__enter__()
        self.addCleanup(block.__exit__, None, None, None)

    async def test_an_own_block_is_busy(self) -> None:
        # The interpreter rewrites the instructions that run often.
        for _ in range(20):
            with self.client.lock("a"):
                self.assertEqual((self.ask(), await self.ask_async()), ("busy", "busy"))
            async with self.aio.lock("a"):
                self.assertEqual((self.ask(), await self.ask_async()), ("busy", "busy"))
        self.assertEqual(self.ask(), "waits")

    async def test_the_own_block_of_a_helper_is_busy(self) -> None:
        helper = contextmanager(self.holding)

        @contextmanager
        def outer() -> Iterator[None]:
            with helper():
                yield

        with outer():
            self.assertEqual(self.ask(), "busy")
        self.assertEqual(helper()(self.ask)(), "busy")
        async with asynccontextmanager(self.holding_async)():
            self.assertEqual(await self.ask_async(), "busy")

    async def test_the_work_of_a_leader_is_busy(self) -> None:
        async def work(_: quorate.Lock) -> None:
            self.assertEqual(await self.ask_async(), "busy")

        self.client.lead("a", lambda _: self.assertEqual(self.ask(), "busy"))
        await self.aio.lead("a", work)

    def test_a_block_around_a_loop_belongs_to_its_main_task(self) -> None:
        async def main() -> tuple[str, str]:
            return await self.ask_async(), await asyncio.create_task(self.ask_async())

        with self.client.lock("a"):
            self.assertEqual(asyncio.run(main()), ("busy", "warns"))

    def test_a_generator_takes_its_block_to_another_thread(self) -> None:
        def steps() -> Iterator[str]:
            with self.client.lock("a"):
                yield self.ask()
                yield self.ask()

        rest = steps()
        self.assertEqual((next(rest), self.ask()), ("busy", "warns"))
        with ThreadPoolExecutor(1) as pool:
            self.assertEqual(pool.submit(list, rest).result(), ["busy"])

    def test_an_abandoned_generator_releases(self) -> None:
        next(self.holding())
        self.assertEqual(self.ask(), "waits")

    def test_an_exit_stack_may_be_handed_over(self) -> None:
        for block in (self.client.lock("a"), contextmanager(self.holding)()):
            with ExitStack() as stack:
                stack.enter_context(block)
                self.assertEqual(self.ask(), "warns")
                with stack.pop_all():
                    self.assertEqual(self.ask(), "warns")

    async def test_an_async_exit_stack_may_be_handed_over(self) -> None:
        for block in (self.aio.lock("a"), asynccontextmanager(self.holding_async)()):
            async with AsyncExitStack() as stack:
                await stack.enter_async_context(block)
                async with stack.pop_all():
                    self.assertEqual(await self.ask_async(), "warns")

    async def test_a_call_of_enter_is_no_block(self) -> None:
        block, other = self.client.lock("a"), self.aio.lock("a")
        block.__enter__()
        self.assertEqual(self.ask(), "warns")
        block.__exit__(None, None, None)
        await other.__aenter__()
        self.assertEqual(await self.ask_async(), "warns")
        await other.__aexit__(None, None, None)

    def test_a_wrapper_may_keep_the_lock_after_its_block(self) -> None:
        class Wrapper:
            def __enter__(_) -> None:
                self.take(self.client.lock("a"))

            def __exit__(self, *_: object) -> None:
                pass

        with Wrapper():
            self.assertEqual(self.ask(), "warns")

    async def test_a_suspended_async_generator_may_be_handed_over(self) -> None:
        async for _ in self.holding_async():
            self.assertEqual(await self.ask_async(), "warns")

    async def test_children_of_a_block_wait(self) -> None:
        async with self.aio.lock("a"):
            self.assertEqual(await asyncio.create_task(self.ask_async()), "waits")
            self.assertEqual(await asyncio.to_thread(self.ask), "waits")
            loop = asyncio.get_running_loop()
            eager = asyncio.eager_task_factory(loop, self.ask_async())
            self.assertEqual(await eager, "warns")

    def test_a_reused_thread_waits(self) -> None:
        with ThreadPoolExecutor(1) as pool:
            pool.submit(self.take, self.client.lock("a")).result()
            self.assertEqual(pool.submit(self.ask).result(), "warns")
        # This thread is likely to get the id of the first.
        with ThreadPoolExecutor(1) as pool:
            self.assertEqual(pool.submit(self.ask).result(), "waits")

    def test_only_own_permits_make_a_semaphore_busy(self) -> None:
        self.take(self.client.lock("a", permits=2))
        self.assertEqual((self.ask(permits=2), self.ask()), ("waits", "warns"))
        with self.client.lock("a", permits=2):
            self.assertEqual((self.ask(permits=2), self.ask()), ("warns", "busy"))

    def test_a_reader_that_has_handed_over_outwaits_a_writer(self) -> None:
        self.take(self.client.lock("a", shared=True))
        self.assertEqual((self.ask(shared=True), self.ask()), ("warns", "warns"))
        self.is_contended = False
        self.assertEqual(self.ask(shared=True), "waits")

    def test_a_limited_wait_takes_its_time(self) -> None:
        with self.client.lock("a"):
            self.assertEqual(self.ask(wait=1), "times out")
        self.take(self.client.lock("a"))
        self.is_contended = False
        self.assertEqual(self.ask(wait=1), "waits")
