"""The control plane of `with-cluster`, and Quorate's programs on it."""

import base64
import json
import os
import re
import ssl
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import cache
from http import HTTPStatus
from pathlib import Path
from urllib.error import HTTPError
from urllib.parse import urlencode

import yaml
from facts import Json

NAMESPACE = "default"
PATIENCE_SECONDS = 120
# How many commands of the plugin read at once.
READERS = 8
OWN_GROUP = "apis/quorate.io/v1alpha1/namespaces/{}"
# The paths of the resources that `get` reads, by their singular names. {} is the namespace.
PATHS = {
    **{name: f"api/v1/namespaces/{{}}/{name}s" for name in ("configmap", "pod", "secret")},
    **{
        name: f"apis/apps/v1/namespaces/{{}}/{name}s"
        for name in ("daemonset", "deployment", "statefulset")
    },
    "counterkeybucket": f"{OWN_GROUP}/counterkeybuckets",
    "crd": "apis/apiextensions.k8s.io/v1/customresourcedefinitions",
    "dcfg": f"{OWN_GROUP}/distributedconfigs",
}
DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def until(what: str, probe: Callable[[], Json], pause: float = 0.1) -> Json:
    """Polls until the probe returns something."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not (found := probe()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited in vain for {what}")
        time.sleep(pause)
    return found


def expect(what: str, found: Json, expected: Json) -> None:
    """Ends the run unless the two are equal."""
    if found != expected:
        sys.exit(f"{what}: expected {expected!r}, but found {found!r}")


def http(url: str, body: Json = None, headers: dict[str, str] | None = None) -> str:
    """Sends GET, or POST if there is a body."""
    data = None if body is None else json.dumps(body).encode()
    headers = {"Content-Type": "application/json"} | (headers or {})
    with DIRECT.open(urllib.request.Request(url, data, headers), timeout=PATIENCE_SECONDS) as reply:
        return str(reply.read().decode())


def own_address(*, second: bool = False) -> str:
    """Returns a loopback address that no other process uses, for servers with a fixed port."""
    # A process id has at most 22 bits.
    number = os.getpid() + (1 << 16) + (second << 23)
    return ".".join(map(str, [127, *number.to_bytes(3, "big")]))


def kubectl(*arguments: str | Path, stdin: str = "") -> str:
    """Runs kubectl."""
    return subprocess.check_output([os.environ["KUBECTL"], *arguments], input=stdin, text=True)


@cache
def api_server() -> tuple[str, urllib.request.OpenerDirector]:
    """Returns the API server's URL, and a client with the administrator's certificate."""
    kubeconfig = yaml.safe_load(Path(os.environ["KUBECONFIG"]).read_text())
    cluster, user = kubeconfig["clusters"][0]["cluster"], kubeconfig["users"][0]["user"]
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(cluster["certificate-authority"])
    context.load_cert_chain(user["client-certificate"], user["client-key"])
    handlers = urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context)
    return cluster["server"], urllib.request.build_opener(*handlers)


def get(reference: str, namespace: str = NAMESPACE, selector: str = "") -> Json:
    """Reads `pod/a`, or a list such as `pods`. Polling with kubectl would keep a core busy."""
    resource, slash, name = reference.partition("/")
    server, client = api_server()
    path = PATHS[resource.removesuffix("s")].format(namespace) + slash + name
    url = f"{server}/{path}?{urlencode({'labelSelector': selector})}"

    def read() -> Json:
        try:
            with client.open(url, timeout=PATIENCE_SECONDS) as reply:
                return json.load(reply)
        except HTTPError as error:
            # The server asks its clients to come back while it fills the cache of a resource.
            if error.code == HTTPStatus.TOO_MANY_REQUESTS:
                return None
            error.add_note(f"GET {path}")
            raise

    return until(f"the API server to serve {reference}", read)


def etcd_put(key: str, value: Json) -> int:
    """Writes behind the API server's back. Returns etcd's revision."""
    # Controllers compare the bytes of a ControllerRevision, which they write without spaces.
    pair = {"key": key, "value": json.dumps(value, separators=(",", ":"))}
    body = {name: base64.b64encode(text.encode()).decode() for name, text in pair.items()}
    return int(json.loads(http(f"{os.environ['ETCD']}/v3/kv/put", body))["header"]["revision"])


def etcd_delete(key: str) -> None:
    """Deletes behind the API server's back, whatever finalizers and webhooks would say."""
    body = {"key": base64.b64encode(key.encode()).decode()}
    http(f"{os.environ['ETCD']}/v3/kv/deleterange", body)


class Programs(ExitStack[None]):
    """The programs of one build. Those that were started are killed at the end of the block."""

    def __init__(self, build: Path) -> None:
        super().__init__()
        self.build = build
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory()))

    def plugin(self, line: str) -> Json:
        """Runs a command of the plugin, and returns its JSON."""
        command = [str(self.build / "kubectl-quorate"), *line.split(), "--output=json"]
        # Stored objects name their writer, which would otherwise be this machine.
        environment = os.environ | {"POD_NAME": "plugin"}
        output = subprocess.check_output(
            command, cwd=Path(__file__).parent, env=environment, timeout=PATIENCE_SECONDS
        )
        return json.loads(output)

    def read(self, lines: tuple[str, ...]) -> dict[str, Json]:
        """Runs commands that only read side by side, since each mostly waits for the server."""
        with ThreadPoolExecutor(READERS) as threads:
            return dict(zip(lines, threads.map(self.plugin, lines), strict=True))

    def start(
        self, name: str, program: str, *arguments: str, kubeconfig: Path | None = None
    ) -> None:
        """Starts a program, whose log gets this name."""
        environment = os.environ | ({"KUBECONFIG": str(kubeconfig)} if kubeconfig else {})
        command = ["setpriv", "--pdeathsig=KILL", str(self.build / program), *arguments]
        with (self.folder / f"{name}.log").open("w") as log:
            process = self.enter_context(
                subprocess.Popen(command, stdout=log, stderr=log, env=environment)
            )
        self.callback(process.kill)
        self.processes[name] = process

    def stop(self, name: str) -> None:
        """Kills a program before the end of the block."""
        self.processes[name].kill()
        self.processes[name].wait()

    def url(self, name: str, field: str = "address") -> str:
        """Waits until a program logs that it listens."""
        log, pattern = self.folder / f"{name}.log", rf" {field}=(127\S+)\s"
        return (
            f"http://{until(f'{name} to listen', lambda: re.search(pattern, log.read_text()))[1]}"
        )

    def start_operator(self, *options: str, kubeconfig: Path | None = None) -> None:
        """Starts the operator."""
        self.start(
            "operator", "quorate-operator", "--listen=127.0.0.1:0", *options, kubeconfig=kubeconfig
        )

    def start_sidecar(
        self, pod: str, configs: str = "web,aborted", *more: str, build: Path | None = None
    ) -> None:
        """Starts the sidecar of a pod, which may be that of another build."""
        (self.folder / pod).mkdir()
        options = {
            "config": configs,
            "namespace": NAMESPACE,
            "directory": self.folder / pod,
            "pod-name": pod,
            "pod-uid": get(f"pod/{pod}")["metadata"]["uid"],
            "listen": "127.0.0.1:0",
            "api": "127.0.0.1:0",
        }
        arguments = (f"--{key}={value}" for key, value in options.items())
        self.start(pod, str((build or Path()) / "quorate-sidecar"), *arguments, *more)

    def api(self, path: str, body: Json = None, key: str = "") -> Json:
        """Calls the local API of pod `a`, with an idempotency key if there is one."""
        headers = {"Idempotency-Key": key} if key else {}
        return json.loads(http(f"{self.url('a', 'api')}/v1/{path}", body, headers) or "null")

    def until_pods_have(self, *versions: int) -> None:
        """Waits until the pods' files have these versions, in any order."""
        expected = [f"version: {version}" for version in versions]

        def found() -> list[str]:
            text = "".join(file.read_text() for file in self.folder.glob("[ab]/web/app.yaml"))
            return sorted(re.findall(r"version: .*", text))

        until(f"the files {expected}", lambda: found() == expected)
