"""What only Java has: interrupts, and the provider for ShedLock."""

import re
import time

from world import DEADLINE, FOLDER, ROOT, Case, Program, apply, java, kubectl, needs_cluster, until


class Java(Case):
    def setUp(self) -> None:
        self.pod = self.sidecar()

    def scene(self, *arguments: str) -> Program:
        return self.start(self.pod.url, *java("Scenes", shedlock=True), *arguments)

    def job(self, name: str, at_most: str, at_least: str, kind: str = "short") -> Program:
        return self.scene("job", name, f"PT{at_most}", f"PT{at_least}", kind)

    def is_free(self, name: str, wait: int = 0) -> bool:
        return "lease" in self.pod.call("POST", f"locks/{name}", wait=wait)

    def test_a_job_keeps_its_lock_for_the_least_time(self) -> None:
        # Two days are more than the longest TTL.
        names = {"free": "0S", "kept": "1H"}
        for outcomes in ["ran", "ran"], ["ran", "skipped"]:
            jobs = [self.job(f"job-{name}", "48H", least) for name, least in names.items()]
            results = [job.expect("result")[0] for job in jobs]
            self.assertEqual(results, [f"{outcome} false" for outcome in outcomes], jobs)

    def test_a_hung_job_loses_its_lock_after_the_most_time(self) -> None:
        began = time.monotonic()
        extended = self.job("job-extended", "24S", "0S", "extended")
        extended.expect("began")
        hung = self.job("job-hung", "24S", "0S", "endless")
        hung.expect("began")
        self.assertTrue(self.is_free("job-hung", DEADLINE), hung)
        self.assertGreaterEqual(time.monotonic() - began, 24)
        hung.expect(".*longer than lockAtMostFor")
        hung.expect("work", len(hung.said("work")) + 3)
        self.assertFalse(self.is_free("job-extended"), extended)

    def test_a_vanished_pod_loses_its_lock_within_the_most_time(self) -> None:
        # The operator removes a silent holder after twice its TTL.
        jobs = {most: self.job(f"job-{most}", f"{most}S", "0S", "endless") for most in (30, 600)}
        for most, job in jobs.items():
            job.expect("began")
            (holder,) = self.pod.call("GET", f"locks/job-{most}")["holders"]
            self.assertLess(2 * holder["ttl"], most)

    def test_an_extension_has_its_own_least_time(self) -> None:
        job = self.job("job-longer", "1H", "0S", "extended-short")
        self.assertEqual(job.expect("result"), ["ran false"])
        self.assertFalse(self.is_free("job-longer"), job)

    def test_a_killed_job_keeps_only_the_least_time(self) -> None:
        jobs = [self.job("job-killed-kept", "45S", "45S", "endless")]
        jobs.append(self.job("job-killed", "30S", "0S", "endless"))
        for job in jobs:
            job.expect("began")
            job.kill()
        # A minimum hold time shows as a holder once the real holder is gone.
        until(lambda: "minimum hold" in str(self.pod.call("GET", "locks/job-killed-kept")), jobs)
        self.assertTrue(self.is_free("job-killed", DEADLINE))

    @needs_cluster
    def test_a_lost_lock_interrupts_its_job(self) -> None:
        job = self.job("job-revoked", "30S", "0S", "endless")
        job.expect("began")
        kubectl("delete", "lease", "job-revoked")
        self.assertEqual(job.expect("result"), ["ran false"])

    @needs_cluster
    def test_an_interrupt_ends_with_the_block_of_its_lock(self) -> None:
        program = self.scene("nested-loss", "blocks")
        for count, names in (1, ["blocks-inner"]), (2, ["blocks-inner", "blocks"]):
            program.expect("began", count)
            kubectl("delete", "lease", *names)
        self.assertEqual(program.expect("result", 3), ["inner false", "inner true", "outer false"])

    @needs_cluster
    def test_a_detached_lock_interrupts_nothing(self) -> None:
        program = self.scene("detached", "detached")
        program.expect("began")
        kubectl("delete", "lease", "detached")
        self.assertEqual(program.expect("result"), ["true false"])

    def test_an_interrupted_handler_has_not_finished(self) -> None:
        apply("Queue", "unfinished", visibilityTimeout="1h")
        self.pod.call("POST", "queues/unfinished/messages", payload="unfinished")
        worker = self.drive(self.pod.url, "java", "consume", "unfinished")
        worker.expect("java.lang.InterruptedException")
        (message,) = self.pod.call("POST", "queues/unfinished/receive", wait=DEADLINE)["messages"]
        self.assertEqual(message["attempts"], 1)

    def test_the_documented_leader_hands_over(self) -> None:
        page = (ROOT / "docs/coordination/java.md").read_text()
        source = FOLDER / "Leader.java"
        source.write_text(
            re.findall("```java\n(.*?)```", page, re.S)[0].replace("sched", "java-sched")
        )
        leader = self.start(self.pod.url, *java(source))
        leader.expect("leading in term")
        leader.process.terminate()
        leader.wait()
        self.assertTrue(self.is_free("java-scheduler"), leader)
