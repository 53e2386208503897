// A namespace on a real API server, with real sidecars and plugins as processes.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import http from "node:http";
import { tmpdir } from "node:os";
import { dirname } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";

const { KUBECTL, PLUGIN } = process.env;
/** The time limit for any step on a busy machine, as in tests/harness. */
export const DEADLINE = 60_000;
export const LAST_WORDS = "panic: connection pool exhausted";
const CONTAINERS = ["app", "quorate-check"];
const GROUPS = [
  [/^(Distributed|ConfigReplica)/, "quorate.io/v1alpha1"],
  [/^(Deployment|ReplicaSet)$/, "apps/v1"],
  [/Role/, "rbac.authorization.k8s.io/v1"],
];

const folder = mkdtempSync(`${tmpdir()}/quorate-dashboard-`);
const children = [];
process.on("SIGINT", () => process.exit(130));
process.on("exit", () => {
  for (const child of children) child.kill("SIGKILL");
  rmSync(folder, { recursive: true, maxRetries: 5 });
});

/** Starts a program that ends with this one. */
function start(command, { env, stdio = "ignore" } = {}) {
  const child = spawn("setpriv", ["--pdeathsig=KILL", ...command], {
    env: { ...process.env, ...env },
    stdio,
  });
  child.unref();
  children.push(child);
  return child;
}

/** Starts a server, and returns it with the first line that it prints. */
async function startServer(command) {
  const child = start(command, { stdio: ["ignore", "pipe", "inherit"] });
  for await (const line of createInterface(child.stdout)) {
    child.stdout.unref();
    return { child, line };
  }
  assert.fail(`${command.join(" ")} has ended`);
}

/** Repeats assertions until they hold. */
export async function eventually(check) {
  for (const end = Date.now() + DEADLINE; ; await sleep(100)) {
    try {
      return await check();
    } catch (error) {
      if (Date.now() > end) throw error;
    }
  }
}

/** Sends a request with exactly these headers, which `fetch` does not. */
export const send = (options, body) =>
  new Promise((resolve, reject) =>
    http
      .request({ agent: false, signal: AbortSignal.timeout(DEADLINE), ...options }, resolve)
      .on("error", reject)
      .end(body),
  );

/** Serves requests on loopback, and returns the address. */
export async function serve(handler) {
  const server = http.createServer(handler).on("connection", (socket) => socket.unref());
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
  return `http://127.0.0.1:${server.unref().address().port}`;
}

/** Writes a kubeconfig whose cluster `link` is this server, and returns its path. */
function kubeconfigFor(server) {
  const path = `${folder}/link-${new URL(server).port}`;
  writeFileSync(path, JSON.stringify({ clusters: [{ name: "link", cluster: { server } }] }));
  return path;
}

const socketPath = `${folder}/api`;
await startServer([KUBECTL, "proxy", `--unix-socket=${socketPath}`]);
const check = `${folder}/check`;
writeFileSync(check, '#!/bin/sh\n! grep -q "size: 0" "$QUORATE_STAGED/app.yaml"\n', {
  mode: 0o755,
});

export class Namespace {
  static async create(name = `dashboard-${randomUUID().slice(0, 8)}`) {
    const namespace = Object.assign(new Namespace(), { name });
    await namespace.apply("Namespace", name);
    await namespace.apply("ServiceAccount", "default");
    return namespace;
  }

  async call(method, kind, path, object, headers) {
    const group = GROUPS.find(([kinds]) => kinds.test(kind))?.[1];
    const scope = /^(Namespace|Node)$/.test(kind) ? "" : `namespaces/${this.name}/`;
    const response = await send(
      {
        socketPath,
        method,
        path: `/${group ? `apis/${group}` : "api/v1"}/${scope}${kind.toLowerCase()}s/${path}`,
        headers: { "content-type": "application/apply-patch+yaml", ...headers },
      },
      object && JSON.stringify({ apiVersion: group ?? "v1", kind, ...object }),
    );
    const body = await text(response);
    assert(response.statusCode < 300, body);
    return JSON.parse(body);
  }

  apply(kind, name, object = {}, manager = "helm") {
    const named = { ...object, metadata: { name, ...object.metadata } };
    return this.call("PATCH", kind, `${name}?force=true&fieldManager=${manager}`, named);
  }

  config(name) {
    return this.call("GET", "DistributedConfig", name);
  }

  /** Waits until the status of a config satisfies a condition, and returns it. */
  until(name, holds) {
    return eventually(async () => {
      const { status } = await this.config(name);
      assert(holds(status), `${holds}: ${JSON.stringify(status)}`);
      return status;
    });
  }

  /** Creates nodes in three zones. */
  async nodes(count) {
    this.nodeCount = count;
    for (let index = 0; index < count; index++) {
      const labels = { "topology.kubernetes.io/zone": `eu-west-1${"abc"[index % 3]}` };
      await this.apply("Node", `worker-${index + 1}`, { metadata: { labels } });
    }
  }

  /** Creates a pod, which no kubelet runs, and returns its metadata. */
  async pod(app, index) {
    const set = `${app}-${index % 4 === 3 ? "5c8b6" : "7d9f4"}`;
    const owner = {
      apiVersion: "apps/v1",
      kind: "ReplicaSet",
      name: set,
      uid: set,
      controller: true,
    };
    const suffix = (36 ** 4 * 11 + ((index * 15485863 + 777777) % (36 ** 4 * 24))).toString(36);
    const pod = await this.apply("Pod", `${set}-${suffix}`, {
      metadata: { labels: { app }, ownerReferences: [owner] },
      spec: {
        nodeName: `worker-${(index % this.nodeCount) + 1}`,
        containers: CONTAINERS.map((name) => ({ name, image: "none" })),
      },
    });
    return pod.metadata;
  }

  /** Reports a pod as kubelet would: ready, or after the second crash of its application. */
  async report(pod, ready) {
    const now = new Date().toISOString().replace(/\.\d+/, "");
    const running = { restartCount: 0, state: { running: { startedAt: now } } };
    const crashed = {
      restartCount: 2,
      state: { waiting: { reason: "CrashLoopBackOff" } },
      lastState: {
        terminated: { exitCode: 2, startedAt: now, finishedAt: now, message: LAST_WORDS },
      },
    };
    const container = ({ name }) => {
      const isWell = ready || name !== "app";
      return { name, image: "none", imageID: "", ready: isWell, ...(isWell ? running : crashed) };
    };
    const { spec } = await this.call("GET", "Pod", pod);
    const status = {
      phase: "Running",
      conditions: [{ type: "Ready", status: ready ? "True" : "False", lastTransitionTime: now }],
      containerStatuses: spec.containers.map(container),
    };
    const path = `${pod}/status?force=true&fieldManager=kubelet`;
    return this.call("PATCH", "Pod", path, { metadata: { name: pod }, status });
  }

  /** The log that the companion of a pod would have after a rejection. */
  async checkLog(pod) {
    const { metadata } = await this.call("GET", "Pod", pod);
    const { app } = metadata.labels;
    const { change } = (await this.config(app)).status.account;
    const lines = [
      `--- check of ${app}, revision ${change?.to?.revision}`,
      "<pool>: size must be positive",
    ];
    return lines.map((line) => `${new Date().toISOString()} ${line}\n`).join("");
  }

  /** Creates ready pods with sidecars, which reject a pool of size 0. */
  async pods(app, count) {
    for (let index = 0; index < count; index++) {
      const { name, uid } = await this.pod(app, index);
      await this.report(name, true);
      mkdirSync(`${folder}/${uid}`);
      const options = [`--config=${app}`, `--directory=${folder}/${uid}`, "--check-exec=check"];
      start([`${dirname(PLUGIN)}/quorate-sidecar`, "--listen=127.0.0.1:0", ...options], {
        env: {
          POD_NAMESPACE: this.name,
          POD_NAME: name,
          POD_UID: uid,
          PATH: `${folder}:${process.env.PATH}`,
        },
      });
    }
    await this.until(app, (status) => status.pods.applied === count);
  }

  /** Runs the plugin, and returns its output. */
  async plugin(line, pod = "cron-29411") {
    const options = { env: { ...process.env, POD_NAME: pod }, timeout: DEADLINE };
    return (await promisify(execFile)(PLUGIN, ["-n", this.name, ...line.split(" ")], options))
      .stdout;
  }

  /** Holds a lock, or waits for it, until the returned process is ended. */
  async claim(lock, pod, ...options) {
    const command = ["lock", "run", lock, "--ttl=2m", ...options, "--", "sleep", "infinity"];
    const child = start([PLUGIN, "-n", this.name, ...command], { env: { POD_NAME: pod } });
    await eventually(async () => assert((await this.plugin(`lock show ${lock}`)).includes(pod)));
    return child;
  }

  /** Lets a user watch configs, with these further verbs. */
  async grant(user, ...more) {
    const verbs = ["get", "list", "watch", ...more];
    await this.apply("Role", user, {
      rules: [{ apiGroups: ["quorate.io"], resources: ["distributedconfigs"], verbs }],
    });
    await this.apply("RoleBinding", user, {
      roleRef: { apiGroup: "rbac.authorization.k8s.io", kind: "Role", name: user },
      subjects: [{ kind: "User", name: user }],
    });
    await eventually(() => this.plugin(`status --as=${user}`));
  }

  /** Returns a kubeconfig whose way to the API server can be cut, and silenced. */
  async breakableLink() {
    const link = { isUp: true, watches: [] };
    const server = await serve(async (request, response) => {
      if (!link.isUp) return response.destroy();
      const upstream = await send({ socketPath, path: request.url, signal: undefined });
      upstream.socket?.unref();
      response.writeHead(upstream.statusCode).flushHeaders();
      upstream.pipe(response);
      if (request.url.includes("watch=true"))
        link.watches.push({ cut: () => response.destroy(), silence: () => upstream.unpipe() });
    });
    return Object.assign(link, { kubeconfig: kubeconfigFor(server) });
  }

  /** Returns a kubeconfig whose user sees each config as `edit` leaves it, and can read logs. */
  async editingLink(edit) {
    const editAll = (key, value) => {
      if (value?.kind === "DistributedConfig" && value.spec) edit(value);
      return value;
    };
    const server = await serve(async (request, response) => {
      const { method, url: path, headers } = request;
      const logged = path.match(/\/pods\/([^/]+)\/log\b/)?.[1];
      const isOfCheck = path.includes("container=quorate-check");
      if (logged) return response.end(isOfCheck ? await this.checkLog(logged) : "");
      const options = { socketPath, method, path, headers, signal: undefined };
      const upstream = await send(options, await text(request));
      upstream.socket?.unref();
      response.on("close", () => upstream.destroy());
      response.writeHead(upstream.statusCode, { "content-type": "application/json" });
      response.flushHeaders();
      if (!path.includes("/distributedconfigs")) return upstream.pipe(response);
      createInterface(upstream)
        .on("line", (line) => response.write(`${JSON.stringify(JSON.parse(line, editAll))}\n`))
        .on("error", () => response.destroy())
        .on("close", () => response.end());
    });
    return kubeconfigFor(server);
  }

  async dashboard(...options) {
    const { child, line } = await startServer([PLUGIN, "-n", this.name, "dashboard", ...options]);
    return { child, url: new URL(line) };
  }
}
