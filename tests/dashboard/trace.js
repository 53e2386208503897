// `make dashboard-trace`: measures the browser's main thread while the reports of 500 pods change.
// The API server and the plugin are real, and this script writes the reports in place of sidecars.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { browser, go, open, shows } from "./browser.js";
import { Namespace } from "./cluster.js";
import { simple } from "./shop.js";

const [PODS, AT_ONCE] = [500, 20];
const shop = await Namespace.create();
await shop.nodes(24);
await simple(shop, "web", { workers: 1 });
const { hash } = await shop.until("web", (status) => status.revision === 1);

const report = ({ name, uid }, state) =>
  shop.apply("ConfigReplica", `web.${uid}`, {
    metadata: { labels: { "quorate.io/config": "web" } },
    spec: {
      config: "web",
      pod: name,
      podUID: uid,
      state,
      revision: 1,
      runningRevision: 1,
      hash,
      lamport: Date.now(),
      since: new Date().toISOString().replace("Z", "000Z"),
    },
  });

/** Returns for each update the CPU milliseconds of all tasks of the thread, until the next one. */
function costs(events) {
  const marks = events.filter((event) => event.args?.data?.message === "update");
  const [{ pid, tid }] = marks;
  const tasks = events.filter(
    (event) => event.name === "RunTask" && event.pid === pid && event.tid === tid && event.tdur,
  );
  const updates = [];
  for (const { ts, dur, tdur } of tasks.sort((a, b) => a.ts - b.ts)) {
    if (marks.some((mark) => ts <= mark.ts && mark.ts <= ts + dur)) updates.push(0);
    if (updates.length) updates[updates.length - 1] += tdur / 1000;
  }
  assert(updates.length > 0, "the trace has no thread times");
  return updates.sort((a, b) => a - b);
}

const pods = [];
for (let index = 0; index < PODS; index++) {
  pods.push(await shop.pod("web", index));
  await report(pods[index], "Applied");
}
const page = await open((await shop.dashboard()).url);
// An update begins when the page parses a document.
await page.evaluate(() => {
  const { parse } = JSON;
  JSON.parse = (text) => (console.timeStamp("update"), parse(text));
});
const results = {};
for (const [tab, state] of [
  ["rollout", "Stale"],
  ["pods", "Applied"],
]) {
  await go(page, `configs/${shop.name}/web/${tab}`);
  await shows(page, /eu-west-1c/);
  const path = `../../target/dashboard/${tab}.json`;
  await browser.startTracing(page, {
    path,
    categories: ["devtools.timeline", "disabled-by-default-devtools.timeline"],
  });
  for (let index = 0; index < PODS; index += AT_ONCE) {
    await Promise.all(pods.slice(index, index + AT_ONCE).map((pod) => report(pod, state)));
    // Sets the pace. Asking the page for its state would be measured too.
    await sleep(400);
  }
  const all = costs(JSON.parse(await browser.stopTracing()).traceEvents);
  await shows(page, new RegExp(`^${PODS} ${state}$`, "i"), ".legend");
  await page.screenshot({ path: path.replace(".json", ".png") });
  const at = (share) => Number(all[Math.ceil(share * all.length) - 1].toFixed(1));
  results[tab] = { updates: all.length, median: at(0.5), p95: at(0.95), max: at(1) };
}
console.log(
  `Chromium ${browser.version()}, ${PODS} pods: CPU milliseconds of the main thread for an update`,
);
console.table(results);
console.log("The traces are in target/dashboard, for the Performance panel.");
await browser.close();
