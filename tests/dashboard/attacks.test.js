// Other local users, other sites, and hostile objects. Each attack has a control that succeeds.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createInterface } from "node:readline";
import { after, test } from "node:test";
import { browser, go, open, shows } from "./browser.js";
import { Namespace, send, serve } from "./cluster.js";
import { simple } from "./shop.js";

const MARKUP = "<img src=x onerror=alert(1)>";
const shop = await Namespace.create();
// The vote lacks its pods, so there is a rollout to pause.
const rules = { rollout: { strategy: "Quorum", quorum: 2 } };
await simple(shop, "web", { x: 1 }, rules);
await shop.until("web", (status) => status.revision === 1);
await shop.nodes(1);
await shop.pods("web", 1);
await simple(shop, "web", { x: 2 }, rules);
await shop.until("web", (status) => status.candidate);
await simple(shop, "marked", { [MARKUP]: MARKUP });
await shop.until("marked", (status) => status.revision === 1);
const { url } = await shop.dashboard();
const page = await open(url);
after(() => browser.close());

const bearer = (url) => ({ authorization: `Bearer ${url.hash.split("=")[1]}` });
const request = (path, options, to = url) =>
  send({ host: to.hostname, port: to.port, path, headers: bearer(to), ...options });
const status = async (...args) => (await request(...args)).destroy().statusCode;
const isPaused = async () =>
  "quorate.io/paused" in ((await shop.config("web")).metadata.annotations ?? {});

async function firstDocument(...args) {
  const response = await request(...args);
  for await (const line of createInterface(response).on("error", () => {})) {
    response.destroy();
    return JSON.parse(line);
  }
}

const config = `/api/configs/${shop.name}/web`;
const { offers } = await firstDocument(config);
const query = new URLSearchParams(offers.find(({ request }) => request.action === "pause").request);
const pause = `${config}/actions?${query}`;

test("another local user gets nothing without the token", async () => {
  const lists = ["session", "ping", "configs", "locks", "counters", "queues"].map(
    (name) => `/api/${name}`,
  );
  const parts = ["values", "diff?from=1&to=1", "evidence", `preview?${query}`];
  const ofAnotherRun = bearer((await shop.dashboard()).url);
  for (const headers of [{}, { authorization: "Bearer " }, ofAnotherRun]) {
    for (const path of [...lists, config, ...parts.map((part) => `${config}/${part}`)]) {
      assert.deepEqual([await status(path, { headers }), await status(path)], [401, 200], path);
    }
    assert.equal(await status(pause, { method: "POST", headers }), 401);
  }
});

test("only 127.0.0.1 listens", () =>
  assert.rejects(status("/", { host: "127.0.0.2" }), /ECONNREFUSED/));

test("a path leaves neither its namespace nor its kind", async () => {
  for (const path of [
    "/api/configs/default/web",
    `${config}%2F..%2F..%2Fsecrets`,
    "/../Cargo.toml",
  ]) {
    assert.equal(await status(path), 404, path);
  }
  const all = (await shop.dashboard("-A", "-n", "default")).url;
  assert.equal(await status(`${config}/values`, {}, all), 200);
  assert(
    (await firstDocument("/api/configs", {}, all)).items.some(
      (item) => item.namespace === shop.name,
    ),
  );
});

test("markup in objects stays text, and the CSP blocks what gets past", async () => {
  await go(page, `configs/${shop.name}/marked/values`);
  await shows(page, /<img src=x .*: "<img src=x /);
  assert.equal(await page.locator("main img").count(), 0);
  assert.deepEqual(page.errors, []);
  await assert.rejects(
    page.evaluate((markup) => (document.body.innerHTML = markup), MARKUP),
    /TrustedHTML/,
  );
  const outside = await serve((_, response) => response.end());
  await assert.rejects(page.evaluate((url) => fetch(url, { mode: "no-cors" }), outside));
});

test("DNS rebinding fails even with the token", async () => {
  for (const [host, expected] of Object.entries({
    "localhost.example": 403,
    "127.0.0.1.example": 403,
    localhost: 403,
    "127.0.0.1": 200,
  })) {
    await page.goto(`http://${host}:${url.port}/vendor/LICENSES.txt`);
    const read = async (headers) => (await fetch("/api/session", { headers })).status;
    assert.equal(await page.evaluate(read, bearer(url)), expected, host);
  }
});

test("a page on another port gets no token, no frame and no action", async () => {
  const received = [];
  const origin = await serve((request, response) => {
    received.push(request.headers);
    response.setHeader("content-type", "text/html");
    response.end(
      `<iframe src="${url.origin}"></iframe>
      <form method="post" action="${url.origin}${pause}"><button>Go</button></form>`,
    );
  });
  await page.goto(origin);
  const seen = JSON.stringify([received, await page.evaluate("({ ...localStorage })")]);
  assert(!seen.includes(url.hash.split("=")[1]));
  assert.equal(await page.frames()[1].locator("#app").count(), 0);
  const post = ([url, headers]) => fetch(url, { method: "POST", headers });
  await assert.rejects(page.evaluate(post, [url.origin + pause, bearer(url)]));
  await page.getByRole("button").click();
  await shows(page, /only its own pages/, "body");
  assert.equal(await status(pause, { method: "POST", headers: { ...bearer(url), origin } }), 403);
  assert.equal(await status(pause), 405);
  assert(!(await isPaused()));
});

test("the token gives no more than its user's rights", async () => {
  await shop.grant("viewer");
  assert.equal(
    await status(pause, { method: "POST" }, (await shop.dashboard("--as=viewer")).url),
    502,
  );
  assert(!(await isPaused()));
});

test("the same request succeeds for the user", async () => {
  assert.equal(
    await status(pause, { method: "POST", headers: { ...bearer(url), origin: url.origin } }),
    200,
  );
  assert(await isPaused());
  await shop.call("DELETE", "DistributedConfig", "web");
});

test("the shipped libraries are those of the lock file, and all is formatted", () => {
  execFileSync("./tidy.sh", ["--check"]);
});
