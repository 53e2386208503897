"""What only Java has: interrupts, and the provider for ShedLock."""

import re
import time
from hashlib import sha256
from pathlib import Path
from zipfile import ZipFile

from world import (
    DEADLINE,
    FOLDER,
    ROOT,
    Case,
    Program,
    apply,
    java,
    java_build,
    kubectl,
    needs_cluster,
    until,
)

PAGE = (ROOT / "docs/coordination/java.md").read_text()
EXAMPLES = re.findall("```java\n(.*?)```", PAGE, re.S)
# Prints, for each two providers, whether the second runs a job that the first is running.
SWITCH = """
import io.quorate.client.*;
import java.time.*;
import java.util.*;
import net.javacrumbs.shedlock.core.*;

public class Switch {
  public static void main(String[] arguments) {
    LockProvider old = QuorateLockProvider.withoutScope(new QuorateClient());
    LockProvider scoped = new QuorateLockProvider(new QuorateClient(), "shop");
    var providers = Map.of("old", old, "both", both(old, scoped), "scoped", scoped);
    var times = new LockConfiguration(Instant.now(), "switch", Duration.ofHours(1), Duration.ZERO);
    for (String pair : arguments) {
      SimpleLock first = providers.get(pair.split(",")[0]).lock(times).orElseThrow();
      Optional<SimpleLock> second = providers.get(pair.split(",")[1]).lock(times);
      second.ifPresent(SimpleLock::unlock);
      first.unlock();
      System.out.println("result " + second.isPresent());
    }
  }
  %s
}
"""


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

    def test_services_with_one_job_name_each_run_in_every_period(self) -> None:
        # The third is another replica of the first.
        program = self.scene("periods", "12", "orders:clean", "payments:clean", "orders:clean")
        self.assertEqual(program.expect("result", 12), ["[true, true, false]"] * 12)

    def test_no_two_scopes_share_a_lock(self) -> None:
        program = self.scene("periods", "1", "a/b:c", "a:b/c", "a%2Fb:c", "A:b/c")
        self.assertEqual(program.expect("result"), ["[true, true, true, true]"])

    def test_locks_have_their_documented_names(self) -> None:
        for name in "unscoped", "shop%2Fscoped":
            self.assertIn("lease", self.pod.call("POST", f"locks/{name}", ttl=600))
        program = self.scene("periods", "1", "unscoped", "shop:scoped", "scoped", "shop:unscoped")
        self.assertEqual(program.expect("result"), ["[false, false, true, true]"])

    def test_a_provider_without_a_scope_does_not_compile(self) -> None:
        source = FOLDER / "Unscoped.java"
        call = "new io.quorate.client.QuorateLockProvider(new io.quorate.client.QuorateClient())"
        source.write_text(f"class Unscoped {{ Object provider = {call}; }}")
        self.start(self.pod.url, *java(source, shedlock=True)).expect(".*no suitable constructor")

    def test_a_blank_scope_is_refused(self) -> None:
        self.scene("periods", "1", " :job").expect(".*scope of a lock provider must not be blank")

    def test_the_documented_switch_runs_no_job_twice(self) -> None:
        (both,) = (example for example in EXAMPLES if "LockProvider both(" in example)
        source = FOLDER / "Switch.java"
        source.write_text(SWITCH % both)
        # The last pair shows what a switch in one rollout would do.
        pairs = "old,both", "both,old", "scoped,both", "both,scoped", "both,both", "old,scoped"
        program = self.start(self.pod.url, *java(source, shedlock=True), *pairs)
        self.assertEqual(program.expect("result", 6), ["false"] * 5 + ["true"])

    @needs_cluster
    def test_exceptions_keep_their_cause(self) -> None:
        program = self.scene("causes", "causes")
        program.expect("began")
        self.pod.kill()
        self.assertEqual(program.expect("result", 2), ["gone true", "unavailable true"])
        kinds = "bounds", "lock-busy", "gone", "unavailable", "uncertain"
        made = [f"{kind} text true" for kind in kinds] + ["lock-busy text false"]
        self.assertEqual(program.said("made"), made)

    def test_the_build_has_sources_and_javadoc(self) -> None:
        for kind, suffix in ("sources", "java"), ("javadoc", "html"):
            (file,) = Path(java_build()).glob(f"attached/quorate-client-*-{kind}.jar")
            with ZipFile(file) as jar:
                self.assertIn(f"io/quorate/client/QuorateLockProvider.{suffix}", jar.namelist())

    def test_the_page_names_the_version_that_is_built(self) -> None:
        (jar,) = Path(java_build()).glob("quorate-client-*.jar")
        version = jar.stem.removeprefix("quorate-client-")
        self.assertIn(f"<version>{version}</version>", PAGE)
        self.assertIn(f'implementation("io.quorate:quorate-client:{version}")', PAGE)

    def test_a_hung_job_loses_its_lock_after_the_most_time(self) -> None:
        began = time.monotonic()
        extended = self.job("job-extended", "24S", "0S", "extended")
        extended.expect("began")
        hung = self.job("job-hung", "24S", "0S", "endless")
        hung.expect("began")
        self.assertTrue(self.is_free("shop%2Fjob-hung", DEADLINE), hung)
        self.assertGreaterEqual(time.monotonic() - began, 24)
        hung.expect(".*longer than lockAtMostFor")
        hung.expect("work", len(hung.said("work")) + 3)
        self.assertFalse(self.is_free("shop%2Fjob-extended"), extended)

    def test_a_vanished_pod_loses_its_lock_within_the_most_time(self) -> None:
        # The operator removes a silent holder after twice its TTL.
        jobs = {most: self.job(f"job-{most}", f"{most}S", "0S", "endless") for most in (30, 600)}
        for most, job in jobs.items():
            job.expect("began")
            (holder,) = self.pod.call("GET", f"locks/shop%2Fjob-{most}")["holders"]
            self.assertLess(2 * holder["ttl"], most)

    def test_an_extension_has_its_own_least_time(self) -> None:
        job = self.job("job-longer", "1H", "0S", "extended-short")
        self.assertEqual(job.expect("result"), ["ran false"])
        self.assertFalse(self.is_free("shop%2Fjob-longer"), job)

    def test_a_killed_job_keeps_only_the_least_time(self) -> None:
        jobs = [self.job("job-killed-kept", "45S", "45S", "endless")]
        jobs.append(self.job("job-killed", "30S", "0S", "endless"))
        for job in jobs:
            job.expect("began")
            job.kill()
        # A minimum hold time shows as a holder once the real holder is gone.
        until(
            lambda: "minimum hold" in str(self.pod.call("GET", "locks/shop%2Fjob-killed-kept")),
            jobs,
        )
        self.assertTrue(self.is_free("shop%2Fjob-killed", DEADLINE))

    @needs_cluster
    def test_a_lost_lock_interrupts_its_job(self) -> None:
        job = self.job("job-revoked", "30S", "0S", "endless")
        job.expect("began")
        digest = sha256(b"shop/job-revoked").hexdigest()
        kubectl("delete", "lease", f"shop-job-revoked-{digest[:32]}")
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
        source = FOLDER / "Leader.java"
        source.write_text(EXAMPLES[0].replace("sched", "java-sched"))
        leader = self.start(self.pod.url, *java(source))
        leader.expect("leading in term")
        leader.process.terminate()
        leader.wait()
        self.assertTrue(self.is_free("java-scheduler"), leader)
