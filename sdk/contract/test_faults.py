"""Work stops before a successor begins, and goes on while nothing is wrong.

All holders meet their faults at the same time, because each fault takes a whole TTL.
"""

import os
import signal
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from examples import endless
from world import LONGEST_WAIT, MODELS, Case, Program, Sidecar, apply, driver, needs_cluster

WORK = "work|step"
RENEWING = ("lock.sh", "lock.py", "lock.mjs", "Lock.java", "queue.py")
TIME_LIMITED = ("queue.sh", "queue.mjs")
KINDS = (*(f"{what}-{model}" for what in ("lock", "queue") for model in MODELS), *RENEWING)


def name_of(kind: str, fault: str) -> str:
    return f"{kind}-{fault}".lower().replace(".", "-example-")


@dataclass
class Holder:
    name: str
    program: Program

    def steps(self) -> int:
        return len(self.program.said(WORK))

    def succeed(self, sidecar: Sidecar, wait: int) -> int | None:
        """Takes what the holder has, and returns the number of its steps until then."""
        if self.name.startswith("queue"):
            received = sidecar.call("POST", f"queues/{self.name}/receive", wait=wait)
            return self.steps() if received["messages"] else None
        granted = sidecar.call("POST", f"locks/{self.name}", wait=wait, ttl=600)
        if granted.get("status") == 409:
            return None
        assert "lease" in granted, granted
        self.lease, self.token = granted["lease"], granted["token"]
        return self.steps()


@needs_cluster
class Faults(Case):
    def hold(self, sidecar: Sidecar, kind: str, fault: str, *task: str) -> Holder:
        name, (what, _, model) = name_of(kind, fault), kind.partition("-")
        if not model:
            program = self.start(sidecar.url, *endless(kind, name))
        elif what == "lock":
            verb, *rest = task or ["lead"]
            program = self.drive(sidecar.url, model, verb, name, *rest)
        else:
            sidecar.call("POST", f"queues/{name}/messages", payload="job")
            program = self.drive(sidecar.url, model, "consume", name, "slow")
        program.expect(f"began|{WORK}")
        return Holder(name, program)

    def test_work_stops_before_a_successor_begins(self) -> None:
        healthy, other = self.sidecar(), self.sidecar()
        sidecars = {fault: self.sidecar() for fault in ("stopped", "killed")}
        sidecars["cut"] = self.sidecar(kubeconfig="SECOND_KUBECONFIG")
        names = [name_of(kind, fault) for kind in KINDS for fault in ("none", *sidecars)]
        names += [name_of(kind, "slow") for kind in TIME_LIMITED]
        apply("Queue", *(name for name in names if "queue" in name), visibilityTimeout="15s")

        pool, steps = ThreadPoolExecutor(100), {}

        def contested(sidecar: Sidecar, *how: str) -> Holder:
            """A successor that has watched the renewals takes over at the earliest moment."""
            holder = self.hold(sidecar, *how)
            steps[holder.name] = pool.submit(holder.succeed, other, LONGEST_WAIT)
            return holder

        losing = [contested(sidecars[fault], kind, fault) for fault in sidecars for kind in KINDS]
        losing.append(contested(sidecars["stopped"], "lock-thread", "web", "lead", "unchecked"))
        controls = [
            contested(sidecars["stopped"], f"lock-{model}", "control", "lead", "heedless")
            for model in ("main", "thread")
        ]
        suspended = contested(healthy, "lock-go", "suspended", "hold")
        paused = contested(healthy, "lock-java", "suspended", "hold")
        parent = contested(healthy, "lock-main", "killed-parent", "hold", "forking")
        lasting = [self.hold(healthy, kind, "none") for kind in KINDS]
        # Python keeps its lock while none of its threads can run.
        frozen = [self.hold(healthy, f"lock-{model}", "frozen", "hold") for model in MODELS[:3]]
        stalled = self.start(healthy.url, *driver("main"), "hold", "lock-stalled", "stalled")
        stalled.expect("began")
        lasting += [*frozen, Holder("lock-stalled", stalled)]
        lasting.append(self.hold(healthy, "lock-asyncio", "blocked", "lead", "blocking"))
        lasting.append(self.hold(healthy, "lock-go", "cancelled", "wind-down"))
        lasting[-1].program.process.terminate()
        for holder in (*losing, *controls, suspended, paused, parent):
            self.assertFalse(steps[holder.name].done(), (steps[holder.name], holder))
        losing += [contested(healthy, kind, "slow") for kind in TIME_LIMITED]

        second = int(os.environ["SECOND_PID"])
        self.addCleanup(os.kill, second, signal.SIGCONT)
        os.kill(second, signal.SIGSTOP)
        sidecars["killed"].kill()
        parent.program.process.kill()
        losing.append(parent)
        for program in (
            sidecars["stopped"],
            *(one.program for one in (suspended, paused, *frozen)),
        ):
            program.process.send_signal(signal.SIGSTOP)
        refusals = pool.map(lambda holder: holder.succeed(other, 17), lasting)
        pool.shutdown()

        # A control works on beside its successor. So would any other holder, in that time.
        for control in controls:
            control.program.expect(WORK, control.steps() + 5)
            self.assertGreater(control.steps(), steps[control.name].result())
            control.program.expect(".*work has not stopped")
        for holder in losing:
            with self.subTest(holder.name):
                self.assertEqual(holder.steps(), steps[holder.name].result(), holder)
                if not holder.program.said("stopped"):
                    self.assertNotEqual(holder.program.wait(), 0, holder)
        for holder, refusal in zip(lasting, refusals, strict=True):
            with self.subTest(holder.name):
                self.assertIsNone(refusal, holder)
                self.assertIsNone(holder.program.process.poll(), holder)
        self.assertTrue(parent.program.said("stopped"), parent)
        for holder in (suspended, paused, *frozen):
            holder.program.process.send_signal(signal.SIGCONT)
        self.assertEqual(suspended.program.expect("error"), ["gone"])
        self.assertEqual(paused.program.expect("error"), ["gone"])
        self.assertRegex(healthy.log.read_text(), f"WARN.*without a renewal.*{suspended.name}")
        for program in (stalled, *(holder.program for holder in frozen)):
            program.expect(WORK, len(program.said(WORK)) + 3)

        os.kill(second, signal.SIGCONT)
        sidecars["stopped"].process.send_signal(signal.SIGCONT)
        leaders = [h for h in losing if h.name.startswith("lock") and h.program.said("began")]
        self.lead_again(other, [holder for holder in leaders if "killed" not in holder.name])

    def lead_again(self, successor: Sidecar, leaders: list[Holder]) -> None:
        self.assertEqual(len(leaders), 2 * len(MODELS) + 1)
        for leader in leaders:
            successor.call("DELETE", f"locks/{leader.name}/{leader.lease}")
        for leader in leaders:
            self.assertGreater(int(leader.program.expect("began", 2)[1]), leader.token)
