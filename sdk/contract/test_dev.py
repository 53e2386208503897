"""What `kubectl quorate dev` does beside serving the local API."""

import os
import sys
import tempfile
from pathlib import Path

from world import FOLDER, Case, Dev, Program, until

CONFIG = """apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: web}
spec:
  layers: [{name: base, inline: {port: %s}}]
  files: [{path: %s}]
  validation: {schema: {properties: {port: {type: integer}}}}
"""
QUEUE = """apiVersion: quorate.io/v1alpha1
kind: DistributedQueue
metadata: {name: jobs}
spec: {%s}
"""


class Development(Case):
    def setUp(self) -> None:
        self.folder = Path(tempfile.mkdtemp(dir=FOLDER))
        self.manifest = self.folder / "web.yaml"
        self.manifest.write_text(CONFIG % (1, "a/app.yaml"))

    def run_dev(self, *arguments: str) -> Program:
        return self.start("", os.environ["PLUGIN"], "dev", "-f", self.folder, *arguments)

    def test_files_follow_all_edits_but_invalid_ones(self) -> None:
        dev, files = Dev("-f", self.folder, "--directory", self.folder), self.folder / "web"
        self.addCleanup(dev.kill)
        self.assertEqual((files / "a/app.yaml").read_text(), "port: 1\n")
        self.manifest.write_text(CONFIG % ("eighty", "a/app.yaml"))
        dev.expect(r".*web.yaml:5")
        self.assertEqual((files / "a/app.yaml").read_text(), "port: 1\n")
        (files / "mine").touch()
        self.manifest.write_text(CONFIG % (2, "app.yaml"))
        dev.expect("config web: revision 2")
        self.assertCountEqual(os.listdir(files), ["app.yaml", "mine"])
        self.assertEqual((files / "app.yaml").read_text(), "port: 2\n")

    def test_a_queue_has_room_again_after_its_work(self) -> None:
        (self.folder / "jobs.yaml").write_text(QUEUE % "maxLength: 1")
        dev = Dev("-f", self.folder)
        self.addCleanup(dev.kill)
        for _ in range(2):
            until(lambda: "id" in dev.call("POST", "queues/jobs/messages", payload="a"), dev)
            self.assertEqual(dev.call("POST", "queues/jobs/messages", payload="b")["status"], 503)
            (message,) = dev.call("POST", "queues/jobs/receive", wait=60)["messages"]
            self.assertIsNone(dev.call("POST", f"queues/jobs/{message['receipt']}/ack"))

    def test_a_command_gets_the_address_and_the_exit(self) -> None:
        code = "import quorate; exit(6 + quorate.Client().config('web').revision)"
        self.assertEqual(self.run_dev("--", sys.executable, "-Bc", code).wait(), 7)
        sleeper = self.run_dev("--", "sh", "-c", "echo began; exec sleep 600")
        sleeper.expect("began")
        sleeper.process.terminate()
        self.assertEqual(sleeper.wait(), 128 + 15)

    def test_invalid_manifests_start_nothing(self) -> None:
        (self.folder / "jobs.yaml").write_text(QUEUE % "maxAtempts: 1")
        program = self.run_dev("--", "echo", "began")
        self.assertEqual((program.wait(), program.said("began")), (3, []), program)
        self.assertRegex(program.log.read_text(), "jobs.yaml:4.*maxAtempts")
