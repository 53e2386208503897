"""The cluster, sidecars and programs of the contract test. sdk/README.md has its variables."""

import atexit
import itertools
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest
from collections.abc import Callable
from contextlib import closing, suppress
from functools import cache
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
FOLDER = Path(tempfile.mkdtemp())
atexit.register(shutil.rmtree, FOLDER)
NAMESPACE = f"contract-{os.getpid()}"
DEADLINE = 60
LONGEST_WAIT = 300
# Python's main thread (which forks in order to contend), another thread, a task, Go and Java.
MODELS = ("main", "thread", "asyncio", "go", "java")
NUMBERS = itertools.count()
# Without a cluster, one process of `kubectl quorate dev` stands for all sidecars.
IN_MEMORY = "SIDECAR" not in os.environ
MANIFESTS = FOLDER / "manifests"
needs_cluster = unittest.skipIf(IN_MEMORY, "it needs a cluster")


def until[T](probe: Callable[[], T | None], what: object) -> T:
    """Returns the first true result of `probe`."""
    end = time.monotonic() + DEADLINE
    while not (result := probe()):
        assert time.monotonic() < end, f"waited in vain for {what}"
        time.sleep(0.03)
    return result


def kubectl(*arguments: str, text: str = "") -> None:
    command = [os.environ["KUBECTL"], "--namespace", NAMESPACE, *arguments]
    subprocess.run(command, input=text.encode(), stdout=subprocess.DEVNULL, check=True)


def apply(kind: str, *names: str, **spec: object) -> None:
    common = {"apiVersion": "quorate.io/v1alpha1", "kind": f"Distributed{kind}", "spec": spec}
    texts = {name: json.dumps({**common, "metadata": {"name": name}}) for name in names}
    if not IN_MEMORY:
        text = "".join(texts.values())
        kubectl("apply", "--server-side", "--validate=false", "-f", "-", text=text)
        return
    MANIFESTS.mkdir(exist_ok=True)
    for name, text in texts.items():
        (MANIFESTS / f"{kind}-{name}.json").write_text(text)
    paths = {"Counter": "counters/{}", "Queue": "queues/{}/messages"}
    if path := paths.get(kind):
        until(lambda: all("status" not in dev().call("GET", path.format(n)) for n in names), dev())


def publish(prefix: str = "") -> str:
    """Changes the config `web`, and returns what a driver prints for it."""
    number, files = next(NUMBERS), [{"path": "a.yaml"}, {"path": "b/c.yaml"}]
    value = f"{prefix}{number}" if prefix else number
    apply("Config", "web", layers=[{"name": "a", "inline": {"x": value}}], files=files)
    return " ".join([f"x: {value}\n".encode().hex()] * 2)


@cache
def prepare() -> None:
    if not IN_MEMORY:
        kubectl("create", "namespace", NAMESPACE)
    publish()


@cache
def go_build(folder: Path) -> Path:
    program = FOLDER / f"{folder.name}.bin"
    command = ["go", "build", "-trimpath", "-buildvcs=false", "-ldflags=-s -w", f"-o={program}"]
    subprocess.run(command, cwd=folder, env={**os.environ, "CGO_ENABLED": "0"}, check=True)
    return program


@cache
def java_build() -> str:
    return subprocess.check_output(ROOT / "sdk/contract/java.sh", text=True).strip()


def java(main: str | Path, *, shedlock: bool = False) -> list[str | Path]:
    """Returns the command that runs a class or a source file with the client for Java."""
    folders = ["", "*", "shedlock/*"] if shedlock else ["", "*"]
    path = ":".join(f"{java_build()}/{folder}" for folder in folders)
    # Many short programs share few processors. The locale decides how arguments are decoded.
    options = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-Xmx128m"]
    return ["env", "LC_ALL=C.UTF-8", "java", *options, "-cp", path, main]


def driver(model: str) -> list[str | Path]:
    if model == "java":
        return java("Driver")
    if model == "go":
        return [go_build(ROOT / "sdk/go/internal/driver")]
    return [sys.executable, "-SB", ROOT / "sdk/contract/driver.py", model]


class Program:
    """A process whose output is in a file, so that reading it shows all that it has done."""

    def __init__(self, *command: str | Path, **variables: str) -> None:
        self.command, self.log = command, FOLDER / f"{next(NUMBERS)}.log"
        with self.log.open("a") as log:
            self.process = subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", "--", *command],
                env={**os.environ, "no_proxy": "*", **variables},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    def __repr__(self) -> str:
        return f"{self.command}:\n" + self.log.read_text().replace("work\n", "")[-3000:]

    def said(self, word: str) -> list[str]:
        """Returns the rest of each line that begins with this word."""
        return re.findall(rf"^(?:{word})\b ?(.*)\n", self.log.read_text(), re.MULTILINE)

    def expect(self, word: str, count: int = 1) -> list[str]:
        until(lambda: self.process.poll() is not None or self.said(word)[count - 1 :], (word, self))
        assert len(self.said(word)) >= count, (word, self)
        return self.said(word)

    def wait(self) -> int:
        until(lambda: self.process.poll() is not None, ("the end", self))
        return self.process.returncode

    def kill(self) -> None:
        with suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()


class Sidecar(Program):
    def __init__(self, api: str, kubeconfig: str) -> None:
        prepare()
        self.directory = tempfile.mkdtemp(dir=FOLDER)
        options = [f"--namespace={NAMESPACE}", f"--directory={self.directory}"]
        options += ["--config=web", "--listen=127.0.0.1:0", f"--api={api}"]
        super().__init__(
            os.environ["SIDECAR"], *options, KUBECONFIG=os.environ.get(kubeconfig, kubeconfig)
        )
        self.api = until(lambda: re.search(r" api=(\S+)\n", self.log.read_text()), self)[1]
        self.url = self.api if self.api.startswith("unix:") else f"http://{self.api}"

    def call(self, method: str, path: str, **body: object) -> Any:
        """Uses the local API without the clients under test."""
        with closing(HTTPConnection(self.api, timeout=LONGEST_WAIT + DEADLINE)) as link:
            text = json.dumps(body).encode() if body else None
            link.request(method, f"/v1/{path}", text, {"Content-Type": "application/json"})
            return json.loads(link.getresponse().read() or "null")

    def expect_claims(self, lock: str, holding: int, waiting: int) -> None:
        def matches() -> bool:
            state = self.call("GET", f"locks/{lock}")
            return (len(state["holders"]), state["waiting"]) == (holding, waiting)

        until(matches, f"{holding} holders and {waiting} waiters of {lock}")


class Dev(Sidecar):
    def __init__(self, *options: str | Path) -> None:
        Program.__init__(self, os.environ["PLUGIN"], "dev", "--port=0", *options)
        self.url = self.expect("QUORATE_URL")[0].removeprefix("=")
        self.api = self.url.removeprefix("http://")


@cache
def dev() -> Dev:
    prepare()
    return Dev("-f", MANIFESTS)


class Case(unittest.TestCase):
    """Kills the processes that a test has started."""

    def sidecar(self, api: str = "127.0.0.1:0", kubeconfig: str = "KUBECONFIG") -> Sidecar:
        if IN_MEMORY:
            return dev()
        sidecar = Sidecar(api, kubeconfig)
        self.addCleanup(sidecar.kill)
        return sidecar

    def start(self, url: str, *command: str | Path) -> Program:
        program = Program(*command, QUORATE_URL=url, PYTHONUNBUFFERED="1")
        self.addCleanup(program.kill)
        return program

    def drive(self, url: str, model: str, *task: str) -> Program:
        return self.start(url, *driver(model), *task)

    def drive_all(self, url: str, *task: str) -> list[Program]:
        return [self.drive(url, model, *task) for model in MODELS]
