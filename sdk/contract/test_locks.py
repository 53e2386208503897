"""Locks with any name, with a minimum hold time, and across a restart of the sidecar."""

from world import FOLDER, MODELS, Case, needs_cluster


class Locks(Case):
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
