"""What a service needs that runs for long: refusals, outages, attempts, and several clusters."""

import json
import os
import select
import subprocess
from http.client import HTTPConnection

from world import FOLDER, MODELS, Case, Sidecar, apply, kubectl, needs_cluster, publish, until

CONNECTIONS = 128


class Services(Case):
    def setUp(self) -> None:
        self.pod = self.sidecar()
        self.url = self.pod.url

    def test_a_callback_can_refuse_a_revision(self) -> None:
        def problem() -> str:
            return self.pod.call("GET", "configs/web").get("problem", "")

        for model in ("main", "asyncio", "go", "java"):
            program, good = self.drive(self.url, model, "follow", "web"), publish()
            program.expect(f"config {good}")
            until(lambda: not problem(), "the good revision")
            taken = self.pod.call("GET", "configs/web")["hash"]
            publish("bad")
            self.assertIn("the program refused: its callback", until(problem, program))
            self.assertEqual(self.pod.call("GET", "configs/web")["hash"], taken)
            program.expect(f"config {good}", 2)
            self.assertNotIn("x: bad", program.log.read_text() + self.pod.log.read_text())
            program.expect(f"config {publish()}")
            program.process.terminate()
            self.assertEqual(program.wait(), 0, program)

    def account(self, user: str) -> Sidecar:
        """Starts a sidecar with the rights of this user."""
        view = [os.environ["KUBECTL"], "config", "view", "--flatten", "--output=json"]
        config = json.loads(subprocess.check_output(view))
        config["users"][0]["user"]["as"] = user
        (FOLDER / user).write_text(json.dumps(config))
        return self.sidecar(kubeconfig=str(FOLDER / user))

    @needs_cluster
    def test_loops_outlast_rejections_but_need_rights(self) -> None:
        queues = {model: f"rights-{model}" for model in MODELS}
        apply("Queue", *queues.values())
        pod, stranger = self.account("app"), self.account("stranger")
        hopeless = self.drive_all(stranger.url, "lead", "rights")
        hopeless += self.drive_all(stranger.url, "consume", queues["go"])
        bind = ["create", "rolebinding", "app", "--clusterrole=cluster-admin", "--user=app"]
        kubectl(*bind)
        workers = [self.drive(pod.url, model, "consume", queues[model]) for model in MODELS]

        def send_to_all() -> None:
            for queue in queues.values():
                self.pod.call("POST", f"queues/{queue}/messages", payload="job")

        send_to_all()
        for worker in workers:
            worker.expect("message")
        kubectl("delete", "rolebinding", "app")
        until(lambda: pod.call("GET", "locks/rights").get("status") == 502, "the rejections")
        send_to_all()
        leaders = [self.drive(pod.url, model, "lead", f"rights-{model}") for model in MODELS]
        for program in workers + leaders:
            program.expect(".*trying again")
        kubectl(*bind)
        for worker, leader in zip(workers, leaders, strict=True):
            worker.expect("message", 2)
            leader.expect("began")
        for program in hopeless:
            self.assertEqual(program.expect("error"), ["rejected"], program)
            self.assertIn("needs permission", program.log.read_text())

    def test_idle_workers_leave_connections_free(self) -> None:
        apply("Queue", "idle")
        links = [HTTPConnection(self.pod.api) for _ in range(CONNECTIONS + 12)]
        for link in links:
            self.addCleanup(link.close)
            headers = {"Content-Type": "application/json"}
            link.request("POST", "/v1/queues/idle/receive", b'{"wait": 300}', headers)
            # An answer on another connection shows that this request is being served.
            self.assertIn("lamport", self.pod.call("POST", "clock/tick"))
        for program in self.drive_all(self.url, "hold", "idle", "shared"):
            self.assertTrue(program.expect("began|error")[0].isdigit(), program)
        self.assertEqual(links[0].getresponse().status, 429)
        self.assertEqual(select.select([links[-1].sock], [], [], 0)[0], [])

    def dead_letters(self, queue: str) -> list[str]:
        messages = self.pod.call("GET", f"queues/{queue}/messages?dead=true")["messages"]
        return [message["payload"] for message in messages]

    def test_a_hung_handler_fails_at_its_limit(self) -> None:
        apply("Queue", "hung", visibilityTimeout="1h", maxAttempts=1)
        for model in MODELS:
            self.pod.call("POST", "queues/hung/messages", payload=model)
        workers = self.drive_all(self.url, "limited", "hung")
        until(lambda: len(self.dead_letters("hung")) == len(MODELS), workers)
        self.assertEqual([worker.process.poll() for worker in workers], [None] * len(MODELS))

    def test_a_panic_fails_only_its_own_message(self) -> None:
        for model in "go", "java":
            queue = f"panic-{model}"
            apply("Queue", queue, visibilityTimeout="1h", maxAttempts=1)
            for payload in "poison", "innocent":
                self.pod.call("POST", f"queues/{queue}/messages", payload=payload)
            self.drive(self.url, model, "consume", queue).expect(f"message 1 {b'innocent'.hex()}")
            self.assertEqual(self.dead_letters(queue), ["poison"])

    def test_locks_and_counters_of_a_cluster_quorum(self) -> None:
        if "KUBECTL" in os.environ:
            quorum = {"apiVersion": "quorate.io/v1alpha1", "kind": "ClusterQuorum"}
            quorum |= {"metadata": {"name": "world"}}
            quorum |= {"spec": {"members": [{"name": "a", "self": True}]}}
            kubectl("create", "--validate=false", "-f", "-", text=json.dumps(quorum))
        apply("Counter", "global", clusterQuorumRef={"name": "world"})
        sums = [one.expect("result|error")[0] for one in self.drive_all(self.url, "add", "global")]
        self.assertCountEqual(sums, [str(count + 1) for count in range(len(MODELS))])
        self.assertIn("lease", self.pod.call("POST", "locks/global:1", ttl=600))
        programs = self.drive_all(self.url, "hold", "global:1", "world")
        results = [program.expect("began|error")[0] for program in programs]
        self.assertEqual(results.count("lock-busy"), len(MODELS) - 1, programs)
        self.assertEqual(
            len(self.pod.call("GET", "clusterquorums/world/locks/global:1")["holders"]), 1
        )
