"""Locks with any name, with a minimum hold time, and across a restart of the sidecar."""

from concurrent.futures import ThreadPoolExecutor

from world import DEADLINE, FOLDER, MODELS, Case, Program, apply, needs_cluster, until

# Go's work gets no thread of its own, so the client cannot tell who waits.
NESTING = ("main", "asyncio", "java")


class Locks(Case):
    def test_no_block_waits_for_the_one_around_it(self) -> None:
        url = self.sidecar().url
        for modes, outcome in {
            "exclusive,exclusive": "lock-busy",
            "exclusive,shared": "lock-busy",
            "shared,exclusive": "lock-busy",
            "shared,permits": "lock-busy",
            "permits,permits,permits": "lock-busy",
            "permits,permits": "nested",
            "shared,shared": "nested",
        }.items():
            for program in [
                self.drive(url, one, "nest", f"{one}:{modes}", modes) for one in NESTING
            ]:
                self.assertEqual(program.expect("result|error"), [outcome], program)

    def test_no_reader_waits_for_a_writer_that_waits_for_it(self) -> None:
        pod, names = self.sidecar(), [f"reader-{model}" for model in NESTING]
        apply("Counter", *names)
        programs, pool = [], ThreadPoolExecutor(len(NESTING))
        self.addCleanup(pool.shutdown)
        for model, name in zip(NESTING, names, strict=True):
            reader = self.drive(pod.url, model, "nest", name, "shared,writer,shared")
            reader.expect("began")
            programs.append((reader, pool.submit(pod.call, "POST", f"locks/{name}", wait=DEADLINE)))
            pod.expect_claims(name, 1, 1)
            pod.call("POST", f"counters/{name}/add", by=1)
        for reader, writer in programs:
            self.assertEqual(reader.expect("result|error"), ["lock-busy"], reader)
            reader.expect(".*would wait for itself")
            self.assertIn("lease", writer.result())

    def test_a_job_runs_once_under_any_name(self) -> None:
        url = self.sidecar().url
        for first in MODELS:
            name = f"{first}:123/ü"
            self.assertEqual(self.drive(url, first, "once", name).expect("result|error"), ["ran"])
            for program in self.drive_all(url, "once", name):
                self.assertEqual(program.expect("result|error"), ["lock-busy"], program)

    @needs_cluster
    def test_a_lock_outlasts_a_restart_of_the_sidecar(self) -> None:
        pod, other = self.sidecar(f"unix:{FOLDER}/restarted.sock"), self.sidecar()
        holders = self.drive_all(pod.url, "hold", "restarted", "shared")
        for program in holders:
            program.expect("work")
        pod.kill()
        self.sidecar(pod.api)
        for program in holders:
            program.process.terminate()
            self.assertEqual(program.wait(), 0, program)
        self.assertIn("lease", other.call("POST", "locks/restarted"))

    @needs_cluster
    def test_a_release_is_repeated_after_a_restart_of_the_sidecar(self) -> None:
        pod, other = self.sidecar(f"unix:{FOLDER}/absent.sock"), self.sidecar()
        end = FOLDER / "end-of-jobs"

        def start(group: str) -> list[Program]:
            return [self.drive(pod.url, one, "serve", f"{group}-{one}", str(end)) for one in MODELS]

        def held(group: str) -> list[str]:
            return [one for one in MODELS if other.call("GET", f"locks/{group}-{one}")["holders"]]

        staying, leaving = start("staying"), start("leaving")
        for program in staying + leaving:
            program.expect("began")
        pod.kill()
        end.touch()
        # With a TTL of an hour, a block or an exit that waited for the release would never end.
        for program in staying + leaving:
            self.assertEqual(program.expect("result|error"), ["closed"], program)
        for program in leaving:
            program.process.terminate()
            self.assertEqual(program.wait(), 0, program)
        self.assertEqual(held("staying"), list(MODELS))
        self.sidecar(pod.api)
        until(lambda: not held("staying"), staying)
        self.assertEqual(held("leaving"), list(MODELS))
