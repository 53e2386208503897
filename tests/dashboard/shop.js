// The objects that tests and pictures show.

import { serve } from "./cluster.js";

export const PASSWORD = "correct-horse-battery";

/** Creates a config of one inline layer. */
export const simple = (shop, name, inline, more) =>
  shop.apply("DistributedConfig", name, {
    spec: {
      layers: [{ name: "base", inline }],
      files: [{ path: "app.yaml" }],
      selector: { matchLabels: { app: name } },
      ...more,
    },
  });

/** Creates a Canary with gates. Returns its metrics, and a function that changes its values. */
export async function checkout(shop, name = "checkout") {
  const metrics = { "job:http_errors:ratio5m": 0.004, "job:latency_seconds:p99": 0.21 };
  const url = await serve((request, response) => {
    const value = metrics[new URL(request.url, url).searchParams.get("query")];
    response.end(
      JSON.stringify({ data: { resultType: "vector", result: [{ value: [1, `${value}`] }] } }),
    );
  });
  const gate = (name, query, max) => ({
    name,
    prometheus: { url, query, max },
    interval: "2s",
    failureLimit: 2,
  });
  const change = (values, manager) => {
    const app = { log: { level: "warn", sample: null }, server: { timeout: "10s" }, ...values };
    return shop.apply(
      "ConfigMap",
      name,
      { data: { "values.json": JSON.stringify({ app }) } },
      manager,
    );
  };
  await change({ pool: { size: 16 } });
  await shop.apply("Secret", `${name}-db`, { stringData: { password: PASSWORD } });
  const app = {
    features: { giftCards: true, oneClick: false },
    log: { level: "info", sample: 0.1 },
    pool: { idle: "90s", size: 8 },
    server: { port: 8080, timeout: "30s" },
  };
  await simple(shop, name, null, {
    layers: [
      { name: "defaults", inline: { app, db: { host: "postgres.shop.svc" } } },
      { name: "production", configMapRef: { name, key: "values.json" } },
      { name: "credentials", at: "/db", secretRef: { name: `${name}-db` } },
    ],
    files: [
      { path: "app.yaml", from: "/app" },
      { path: "db.env", from: "/db" },
    ],
    rollout: {
      strategy: "Canary",
      steps: [
        { pods: 1 },
        { pods: "33%", bakeTime: "10m" },
        { pause: {} },
        { zones: ["eu-west-1a"], bakeTime: "15m" },
      ],
      gates: [
        gate("errors", "job:http_errors:ratio5m", 0.01),
        gate("latency", "job:latency_seconds:p99", 0.3),
      ],
    },
  });
  await shop.until(name, (status) => status.revision === 1);
  return { metrics, change };
}

/** Fills a namespace with configs in most phases, locks, counters and queues. */
export async function showcase(shop) {
  await shop.nodes(6);
  const { change } = await checkout(shop);
  await shop.pods("checkout", 24);
  for (const [revision, manager] of [
    [2, "kubectl-edit"],
    [3, "argocd-controller"],
  ]) {
    await change({ pool: { size: 16 * revision } }, manager);
    await shop.until("checkout", (status) => status.candidate.revision === revision);
    await shop.plugin("promote checkout --wait");
  }
  await change({ pool: { size: 64, min: 4 }, features: { oneClick: true } }, "argocd-controller");
  const search = await checkout(shop, "search");
  await shop.pods("search", 9);
  await search.change({ pool: { size: 0 } });
  await checkout(shop, "payments");
  await shop.pods("payments", 4);
  await simple(shop, "gateway", { routes: 12 });
  await shop.pods("gateway", 3);

  for (const pod of ["orders-0", "orders-2", "orders-1"]) await shop.claim("db_migration", pod);
  for (const pod of ["report-k8q2m", "report-x2x4z"])
    await shop.claim("exports", pod, "--permits=1/3");
  await shop.plugin("lock run nightly-backup -- true");
  await shop.apply("DistributedCounter", "invoices", { spec: { initial: 1048210 } });
  await shop.apply("DistributedCounter", "seats", { spec: { min: 0, max: 500 } });
  await shop.plugin("counter add invoices", "orders-0");
  await shop.plugin("counter add seats 342", "orders-1");
  for (const [queue, messages] of [
    ["emails", 14],
    ["thumbnails", 3],
  ]) {
    await shop.apply("DistributedQueue", queue, {
      spec: { maxLength: 50, visibilityTimeout: "1h" },
    });
    for (let index = 0; index < messages; index++) await shop.plugin(`queue send ${queue} hello`);
    await shop.plugin(`queue receive ${queue}`);
  }
}
