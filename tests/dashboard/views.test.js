// Every view and every button, while a real operator rolls out to real sidecars. The tests are the
// chapters of one story.

import assert from "node:assert/strict";
import { after } from "node:test";
import { audit, browser, chapter, fact, go, open, shows, violations } from "./browser.js";
import { Namespace, eventually } from "./cluster.js";
import { PASSWORD, checkout, simple } from "./shop.js";

const shop = await Namespace.create();
await shop.nodes(3);
const { change, metrics } = await checkout(shop);
await shop.pods("checkout", 4);
const dashboard = await shop.dashboard();
const page = await open(dashboard.url);
const route = `configs/${shop.name}/checkout`;
after(() => browser.close());

const BUTTONS = "[aria-label=Actions] button";
const click = (name, within = page) => within.getByRole("button", { name, exact: true }).click();
const state = (pattern) => shows(page, pattern, ".title .phase");

async function act(button, effect, difference) {
  await click(button);
  await shows(page, effect, "dialog");
  await shows(page, difference, ".preview");
  await page.locator("dialog .primary").click();
  await click("Dismiss");
}

chapter("the list is live, and has failures first", async () => {
  await shows(page, /checkout Config in \S+ Up to date 4\/4/);
  await simple(shop, "wrong", null, { layers: [{ name: "a", configMapRef: { name: "missing" } }] });
  await shows(page, /wrong Config in \S+ Without files .*missing.* checkout/);
  await audit(page);
  await page.getByRole("searchbox").fill("wro");
  await shows(page, /^wrong$/, "tbody a");
  await shop.call("DELETE", "DistributedConfig", "wrong");
  await shows(page, /No name or state matches/);
});

chapter("axe-core finds a planted violation", async () => {
  await page.evaluate("document.querySelector('img').removeAttribute('alt')");
  assert.match((await violations(page)).join(), /^image-alt/);
  await page.evaluate("document.querySelector('img').alt = ''");
});

chapter("values name their layers, and secrets stay in the plugin", async () => {
  const response = page.waitForResponse(/values$/);
  await go(page, `${route}/values`);
  await shows(
    page,
    /sample: deleted .* size: 16 production overrides defaults .* password: redacted credentials/,
  );
  assert(!(await (await response).text()).includes(PASSWORD));
  await audit(page);
});

chapter("a canary that a pod rejects turns back", async () => {
  await page.getByRole("link", { name: "rollout" }).click();
  await shows(page, /^4 applied$/, ".legend");
  await change({ pool: { size: 0 } });
  await shows(
    page,
    /Change rolled back.*- size: 16 \+ size: 0 .*1 rejected 3 applied.*rejected revision 2 .*pre-publish check/,
  );
  assert.equal(await page.locator(".dots .rejected[title*='exit status: 1']").count(), 1);
  await audit(page);
});

chapter("pods are grouped by place, with the rejection first", async () => {
  await go(page, `${route}/pods`);
  await shows(page, /Rejected .* 1 worker-\d eu-west-1. checkout-/, "tbody tr:first-child");
  for (const [place, groups] of Object.entries({
    Zone: /^(eu-west-1. ?){3}$/,
    ReplicaSet: /^(checkout-\w+ ?){2}$/,
    Node: /^(worker-\d ?){3}$/,
  })) {
    await click(place);
    await shows(page, groups, ".group h3");
    assert.equal(await page.locator(".group:first-child .rejected").count(), 1);
  }
  await audit(page);
});

chapter("a canary bakes, and a failing gate turns it back", async () => {
  await go(page, route);
  await change({ pool: { size: 32 } });
  await shows(page, /33% of pods bake 10m \d+m.* left to bake/, "[aria-current=step]");
  await state(/^Trying a change$/);
  await shows(
    page,
    /^\/app\/pool\/size in layer production \(configmap\/checkout\)/,
    fact("Change"),
  );
  await shows(page, /step 2 of 4/i, fact("Progress"));
  await shows(page, /- size: 16 \+ size: 32/, ".file");
  await shows(page, /^Promote Pause Abort$/, BUTTONS);
  await shows(page, /2 canary 2 applied.*Passed 0.004 max 0.01/);
  await audit(page);
  metrics["job:http_errors:ratio5m"] = 0.07;
  await shows(page, /Change rolled back .*gate errors.* 4 applied .*Failed .* 0.07 max 0.01/);
  await shows(page, /^\d 33% of pods bake 10m Failed here$/, "ol li.bad");
  metrics["job:http_errors:ratio5m"] = 0.004;
  await act("Retry", /revision 3 is rolled out again/, /- size: 16 \+ size: 32/);
  await shows(page, /4 is the candidate .*left to bake/);
});

chapter("the keyboard cancels and confirms", async () => {
  await page.locator("main").focus();
  for (const key of ["Tab", "Tab", "Enter"]) await page.keyboard.press(key);
  await shows(page, /^Cancel$/, ":focus");
  await shows(page, /^No file changes/, ".preview");
  await audit(page);
  await page.keyboard.press("Escape");
  await page.locator("dialog").waitFor({ state: "detached" });
  await shows(page, /^Pause$/, ":focus");
  assert(!(await shop.config("checkout")).metadata.annotations["quorate.io/paused"]);
  await page.keyboard.press("Enter");
  await shows(page, /^Cancel$/, ":focus");
  // The dialog takes no confirmation before it shows the preview.
  await shows(page, /^No file changes/, ".preview");
  for (const key of ["Tab", "Enter"]) await page.keyboard.press(key);
  await state(/^Rollout paused$/);
  await shows(page, /kubectl quorate resume checkout/, fact("Next"));
  await shows(page, /^Resume Promote Abort$/, BUTTONS);
  await act("Resume", /Rollouts continue/, /- size: 16 \+ size: 32/);
  await state(/Trying a change/);
});

chapter("buttons follow the user's rights", async () => {
  const users = [
    ["viewer", [], /^$/],
    ["editor", ["patch"], /^Pause Abort$/],
    ["approver", ["patch", "resume"], /^Promote Pause Abort$/],
  ];
  for (const [user, verbs, buttons] of users) {
    await shop.grant(user, ...verbs);
    await page.goto(`${(await shop.dashboard(`--as=${user}`)).url}`);
    await go(page, route);
    await shows(page, /Trying a change.*You may not read ConfigReplicas, Pods, or Secrets/);
    await shows(page, buttons, BUTTONS);
  }
  // The token is still stored.
  await page.goto(`${dashboard.url.origin}/#/${route}`);
});

chapter("a confirmation does not pass to another candidate", async () => {
  await click("Promote");
  await shows(page, /Revision 4/, "dialog");
  await change({ pool: { size: 48 } });
  await shows(page, /5 is the candidate/);
  await click("Promote", page.locator("dialog"));
  await shows(page, /has changed meanwhile/, "dialog");
  assert(!(await shop.config("checkout")).metadata.annotations["quorate.io/promote"]);
  await click("Cancel");
  await act("Abort", /Revision 5.* aborted/, /- size: 48 \+ size: 16/);
  await state(/Change rolled back/);
});

chapter("history has diffs and authors, keeps them for Back, and rolls back", async () => {
  await shop.plugin("retry checkout");
  await shows(page, /6 is the candidate/);
  await shop.apply("Secret", "checkout-db", { stringData: { password: `${PASSWORD}-2` } });
  await shows(page, /7 is the candidate/);
  const response = page.waitForResponse(/diff/);
  await go(page, `${route}/history`);
  await shows(page, /- size: 16 \+ size: 48 .*db.env changed values from a Secret are not shown/);
  assert(!(await (await response).text()).includes(PASSWORD));
  const preview = page.waitForResponse(/preview/);
  await act(
    "Promote",
    /Revision 7.* remaining steps are skipped/,
    /\+ size: 48 .*db.env changed values from a Secret/,
  );
  assert(!(await (await preview).text()).includes(PASSWORD));
  await shows(page, /Revision 7 current .*Revision 1 .*helm \(.*size: 48/);
  await audit(page);
  await page.getByRole("button", { name: /^Revision 1 / }).click();
  await shows(page, /^Revision 1 /, "[aria-pressed=true]");
  await page.getByLabel("Compared with").selectOption("7");
  await shows(page, /- size: 48 \+ size: 16/, ".file");
  await page.getByRole("link", { name: "pods" }).click();
  await shows(page, /Who runs what/);
  await page.goBack();
  await shows(page, /- size: 48 \+ size: 16/, ".file");
  await act("Roll back to 1", /Pinned to revision 1/, /- size: 48 \+ size: 16/);
  await shows(page, /Change rolled back.*restores revision 1/);
  await act("Unpin", /No longer pinned/, /- size: 16 \+ size: 48/);
  await state(/Trying a change/);
});

chapter("a vote can only be overruled by force", async () => {
  const rules = { rollout: { strategy: "Quorum", quorum: 2 } };
  await simple(shop, "voted", { x: 1 }, rules);
  await shop.pods("voted", 1);
  await simple(shop, "voted", { x: 2 }, rules);
  await go(page, `configs/${shop.name}/voted`);
  await shows(page, /1 of 1 accepted, 2 needed.*1 staged/);
  await shows(page, /^Force promote Pause Abort$/, BUTTONS);
  await act("Force promote", /regardless of votes/, /-x: 1 \+x: 2/);
  await shows(page, /Revision 2 is published/);
  await shop.call("DELETE", "DistributedConfig", "voted");
  await shows(page, /does not exist/);
});

chapter("a lock passes to its waiter", async () => {
  await go(page, "locks");
  const holder = await shop.claim("migration", "first");
  await shop.claim("migration", "second");
  await shows(page, /Held first exclusive · TTL 2m second exclusive/);
  await audit(page);
  holder.kill();
  await shows(page, /Held second exclusive · TTL 2m nobody/);
});

chapter("a lock is listed and found by the name that its clients use", async () => {
  await shop.plugin("lock run db_migration -- true");
  await shows(page, /^db_migration \S+ · Lease db-migration-\w+ migration \S+$/, "tbody th");
  await audit(page);
  await page.getByRole("searchbox").fill("db_mig");
  await shows(page, /^db_migration$/, "tbody th p");
});

chapter("a counter keeps all its digits", async () => {
  await go(page, "counters");
  await shop.apply("DistributedCounter", "ids", { spec: { min: 0 } });
  await shop.plugin("counter add ids 9007199254740993");
  await shows(page, /9,007,199,254,740,993 min 0/);
  await audit(page);
});

chapter("a queue has its depth", async () => {
  await go(page, "queues");
  await shop.apply("DistributedQueue", "jobs", {
    spec: { maxLength: 10, visibilityTimeout: "1h" },
  });
  for (const line of ["send jobs a", "send jobs b", "send jobs c", "receive jobs"])
    await shop.plugin(`queue ${line}`);
  await shows(page, /3 of 10 2 1 0/);
  await audit(page);
});

chapter("a page admits a lost API server, and catches up", async () => {
  const link = await shop.breakableLink();
  await page.goto(
    `${(await shop.dashboard(`--kubeconfig=${link.kubeconfig}`, "--cluster=link")).url}`,
  );
  for (const [fault, warning] of Object.entries({
    cut: /DistributedConfigs are missing or out of date/,
    silence: /This page may be out of date/,
  })) {
    await eventually(() => assert(link.watches.length));
    link.isUp = false;
    for (const watch of link.watches.splice(0)) watch[fault]();
    await shows(page, warning, "[role=alert]");
    await simple(shop, fault, { x: 1 });
    link.isUp = true;
    await shows(page, new RegExp(fault), "tbody a");
    await shows(page, /^$/, "[role=alert]");
  }
});

chapter("the page says when the plugin has ended", async () => {
  await page.goto(dashboard.url.origin);
  await shows(page, /checkout/);
  dashboard.child.kill();
  await shows(page, /No connection to the plugin/, "[role=alert]");
  assert.deepEqual(page.errors, []);
  // The operator is shared, and would go on with the rollout.
  await shop.call("DELETE", "DistributedConfig", "checkout");
});
