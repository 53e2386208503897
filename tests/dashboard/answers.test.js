// What a user who may read no Secret learns: values, origins, a search, a comparison, and the
// change that waits for their approval.

import assert from "node:assert/strict";
import { after } from "node:test";
import { WIDE, audit, browser, chapter, go, open, shows } from "./browser.js";
import { Namespace } from "./cluster.js";
import { environments } from "./environments.js";
import { simple } from "./shop.js";

const [staging, production] = [await Namespace.create(), await Namespace.create()];
const { write } = await environments(staging, production);
const other = `--to-namespace=${production.name}`;
const { url } = await staging.dashboard("--as=viewer", other);
const page = await open(url);
const responses = [];
page.on("response", (response) => {
  if (/values|search|compare|preview/.test(response.url())) responses.push(response.text());
});
const route = `configs/${staging.name}/cart`;
after(() => browser.close());

chapter("a viewer sees values, their origins, and what is unknown", async () => {
  await go(page, `${route}/values`);
  await shows(page, /may not read Secret \S+\/db, which may supply or override values below \/db/);
  await shows(page, /The pods have these values/);
  await shows(page, /timeout: 5 platform from ConfigMap \S+\/defaults key values.yaml/, ".tree");
  await shows(page, /pool: 2 own overrides ConfigMap \S+\/defaults key values.yaml \(4\)/, ".tree");
  await shows(page, /user: "cart" may be overridden/, ".tree");
  await audit(page);
});

chapter("the search finds inherited values, and nothing of a Secret", async () => {
  await go(page, "configs");
  await page.getByRole("searchbox").fill("timeout=5");
  await shows(page, /cart in \S+ \/timeout 5 ConfigMap \S+\/defaults/);
  await audit(page);
  await page.getByRole("searchbox").fill("<img");
  await shows(page, /\/banner "<img src=x>"/);
  assert.equal(await page.locator("main img").count(), 0);
  await page.getByRole("searchbox").fill("password");
  await shows(page, /No key or value matches/);
});

chapter("a hit is marked, Back keeps the search, and a narrow table fits", async () => {
  await page.getByRole("searchbox").fill("timeout");
  const hits = page.getByRole("group", { name: "Keys and values" });
  await shows(page, /^timeout timeout$/, "mark");
  await page.setViewportSize({ width: 400, height: 800 });
  assert.ok(await hits.evaluate((table) => table.scrollWidth <= table.clientWidth));
  await page.setViewportSize(WIDE);
  await hits.getByRole("link", { name: "cart" }).click();
  await shows(page, /^timeout$/, ".tree mark");
  await page.goBack();
  assert.equal(await page.getByRole("searchbox").inputValue(), "timeout");
  await shows(page, /cart in \S+ \/timeout 5/);
});

chapter("two environments stand side by side", async () => {
  await go(page, "compare");
  await shows(
    page,
    /^\/pool 2 ConfigMap \S+ key values.yaml 20 ConfigMap \S+ key values.yaml$/,
    "tbody",
  );
  await shows(page, new RegExp(`defaults Only in ${staging.name}`));
  await audit(page);
  const token = url.hash.split("=")[1];
  const outside = `${url.origin}/api/compare?from=${staging.name}&to=kube-system`;
  const response = await fetch(outside, { headers: { authorization: `Bearer ${token}` } });
  assert.equal(response.status, 404);
});

chapter("an administrator chooses the namespaces, and Back returns to them", async () => {
  const all = await open((await staging.dashboard("-A")).url);
  await go(all, "compare");
  await all.getByLabel("Namespace", { exact: true }).fill(production.name);
  await all.getByLabel("Other namespace").fill(staging.name);
  await all.getByRole("button", { name: "Compare" }).click();
  const pools = /^\/pool 20 ConfigMap \S+ key values.yaml 2 ConfigMap \S+ key values.yaml$/;
  await shows(all, pools, "tbody");
  await audit(all);
  await all.getByRole("link", { name: "locks" }).click();
  await shows(all, /^Locks$/, "h1");
  await all.goBack();
  await shows(all, pools, "tbody");
  await all.getByLabel("Other namespace").fill(production.name);
  await all.keyboard.press("Enter");
  await shows(all, /^$/, "tbody");
  await all.goBack();
  await shows(all, pools, "tbody");
  assert.equal(await all.getByLabel("Other namespace").inputValue(), staging.name);
  await all.close();
});

chapter("the history leads to the commit", async () => {
  await write(staging, "cart", "{pool: 3, db: {user: cart}}", "3f2a1c9 Grow the pool");
  // The comparison is still open.
  await shows(page, /^\/pool 3 ConfigMap/, "tbody");
  await go(page, `${route}/history`);
  await shows(page, /Revision 2 current \/pool 3f2a1c9 Grow the pool/, ".revisions");
  await shows(page, /^(?!.*(\b403\b|forbidden)).*\/pool: 3 from ConfigMap/);
});

chapter("an approver sees the values of the change", async () => {
  await write(staging, "cart", "{pool: 30, db: {user: cart}}", "77b01de Grow it more");
  const approver = await open((await staging.dashboard("--as=approver")).url);
  await go(approver, route);
  await approver.getByRole("button", { name: "Allow", exact: true }).click();
  await shows(approver, /77b01de Grow it more \/pool: 30 from ConfigMap \S+\/cart/, ".preview");
  await audit(approver);
  assert.doesNotMatch(await approver.content(), /hunter/);
  await approver.close();
  await go(page, `${route}/values`);
  await shows(page, /the pods may have others: .*\/pool in configmap\/cart/);
  const admin = await open((await staging.dashboard()).url);
  await go(admin, `${route}/values`);
  await shows(admin, /Key Published Written Written in \/pool 3 30 ConfigMap/);
  await audit(admin);
  await write(staging, "cart", "{pool: 3, db: {user: cart}}", "5c1d2e3 Revert it");
  await staging.until("cart", (status) => status.account?.state === "Stable");
  await go(admin, `${route}/history`);
  await shows(admin, /^(?!.*Revert it).*Revision 2 current.* 3f2a1c9 Grow the pool/, ".revisions");
  await admin.close();
});

chapter("a rollback warns of an old password, and a late confirmation says so", async () => {
  const rotate = async (password, revision) => {
    await production.apply("Secret", "db", { stringData: { password } });
    await production.until("cart", (status) => status.revision === revision);
  };
  await rotate("hunter-second", 2);
  const admin = await open((await production.dashboard()).url);
  await go(admin, `configs/${production.name}/cart/history`);
  await admin.getByRole("button", { name: /^Revision 1/ }).click();
  await admin.getByRole("button", { name: "Roll back to 1" }).click();
  await shows(admin, /may bring back earlier values of a Secret/, "dialog");
  await audit(admin);
  await rotate("hunter-third", 3);
  await admin.locator("dialog").getByRole("button", { name: "Roll back" }).click();
  await shows(admin, /came too late, and nothing was done/, "dialog");
  await admin.close();
});

chapter("a shared config is marked if a dependent config has rejected its change", async () => {
  await go(page, "configs");
  await shows(page, /^(?!.*Rejected by).*defaults/, "tbody");
  await write(staging, "defaults", "timeout: never");
  await shows(page, /defaults Config in \S+ Up to date Rejected by 2 dependent configs/, "tbody");
  await audit(page);
});

chapter("a text of many lines is shown and compared by lines", async () => {
  const text = (workers) => `# <img src=x>\nworkers ${workers};\n${"include more;\n".repeat(30)}`;
  const proxy = async (namespace, workers, more) => {
    await namespace.apply("ConfigMap", "proxy", { data: { "proxy.conf": text(workers) } });
    const copied = { path: "proxy.conf", configMapKeyRef: { name: "proxy", key: "proxy.conf" } };
    const files = [{ path: "app.yaml" }, copied];
    await simple(namespace, "proxy", { script: text(workers) }, { files, ...more });
    await namespace.until("proxy", (status) => status.revision === 1);
  };
  const changed = (from, to) =>
    `changed @@ .{9} @@ # <img src=x> -workers ${from}; \\+workers ${to};( include more;){3}`;
  await Promise.all([proxy(staging, 2), proxy(production, 8)]);
  await go(page, `configs/${staging.name}/proxy/values`);
  await shows(page, /proxy.conf/, "tbody");
  assert.deepEqual(await page.locator(".value").allTextContents(), [text(2), text(2)]);
  await audit(page);

  await go(page, "compare");
  await shows(page, new RegExp(`^/script ${changed(2, 8)} proxy.conf ${changed(2, 8)}$`), ".file");
  await shows(page, /\/proxy.conf 32 lines ConfigMap \S+ 32 lines/, "tbody");
  assert.equal(await page.locator("main img").count(), 0);
  await audit(page);

  await proxy(staging, 2, { suspend: true });
  await staging.until("proxy", (status) => status.phase === "Suspended");
  await proxy(staging, 4, { suspend: true });
  const admin = await open((await staging.dashboard()).url);
  await go(admin, `configs/${staging.name}/proxy/values`);
  await shows(admin, new RegExp(`^(/\\S+, written ${changed(2, 4)} ?){2}$`), ".file");
  await admin.close();
});

chapter("no response has had anything of a Secret", async () => {
  const texts = (await Promise.allSettled(responses)).map(({ value }) => value).join();
  assert.match(texts, /timeout/);
  assert.doesNotMatch(texts, /hunter|password/);
});
