// The states of a config, with a real operator and real sidecars. The tests are the chapters of one
// story. A canary's steps, its pause and its failure are in views.test.js.

import assert from "node:assert/strict";
import { after } from "node:test";
import { audit, browser, chapter, fact, go, open, shows } from "./browser.js";
import { LAST_WORDS, Namespace, eventually } from "./cluster.js";
import { simple } from "./shop.js";

const MARKUP = "<img src=x onerror=alert(1)>";
const CHANGE = /^\/pool\/size in layer prod \(configmap\/orders-prod\) · .*, by Helm$/;
const CHANGES = "[aria-label=Changes] tbody";

const shop = await Namespace.create();
const write = (text) => shop.apply("ConfigMap", "orders-prod", { data: { "values.yaml": text } });
const resize = (size) => write(`pool: {size: ${size}}`);
const configure = (more) =>
  simple(shop, "orders", null, {
    layers: [
      { name: "base", inline: { pool: { size: 8 }, banner: MARKUP } },
      { name: "prod", configMapRef: { name: "orders-prod", key: "values.yaml" } },
    ],
    validation: {
      transitions: [
        { file: "app.yaml", rule: "self.pool.size <= oldSelf.pool.size * 2", message: MARKUP },
      ],
    },
    rollout: { strategy: "Quorum" },
    ...more,
  });

await shop.nodes(1);
await resize(20);
await configure();
await shop.pods("orders", 2);
/** Changes the status on its way to the plugin. */
let edit;
const link = await shop.editingLink(({ status }) => edit?.(status));
const { url } = await shop.dashboard(`--kubeconfig=${link}`, "--cluster=link");
const page = await open(url);
const route = `configs/${shop.name}/orders`;
after(() => browser.close());

const texts = (selector) => page.locator(selector).allInnerTexts();
const difference = (from, to) =>
  new RegExp(`app.yaml changed .*- size: ${from} \\+ size: ${to}\\b`);
const ask = (name) => page.getByRole("button", { name, exact: true }).click();

/** Waits for a state with its colour and exactly these buttons. */
async function reaches(state, tone, buttons) {
  await eventually(async () => {
    const shown = await texts(`.title .phase.${tone}, [aria-label=Actions] button`);
    assert.deepEqual(shown, [state, ...buttons]);
  });
}

async function confirm(preview) {
  await shows(page, preview, ".preview");
  assert.equal(await page.locator("main img").count(), 0);
  await page.locator("dialog .primary").click();
  await ask("Dismiss");
}

async function visit(dashboard) {
  await page.goto(`${dashboard.url}`);
  await go(page, route);
}

chapter("a new config is up to date, and has nothing to undo or pause", async () => {
  await go(page, route);
  await reaches("Up to date", "good", []);
  await shows(page, /^2 of 2 pods/, ".account h2");
});

chapter("an invalid change is held", async () => {
  await write("pool: [");
  await reaches("Change held", "warn", []);
  await shows(page, /^layer prod \(configmap\/orders-prod\)/, fact("Change"));
  await shows(page, /values.yaml/, fact("Cause"));
  await shows(page, /^Correct /, fact("Next"));
});

chapter("a change that is voted down shows the check's output and the difference", async () => {
  await resize(0);
  await reaches("Change rolled back", "bad", ["Retry"]);
  await shows(page, CHANGE, fact("Change"));
  await shows(page, /orders-\S+: rejected by the pre-publish check/, fact("Cause"));
  await shows(page, /The output of the check Container \S+ in pod \S+ <pool>: size must be/);
  await shows(page, difference(20, 0), ".file");
  await shows(page, /Vote .*Failed here/, ".steps .bad");
  await go(page, `${route}/values`);
  await shows(page, /size: 20 prod/, ".tree");
  await go(page, route);
});

chapter("a rule holds a change until it is allowed, and its markup stays text", async () => {
  await resize(50);
  await reaches("Change held", "warn", ["Allow"]);
  await shows(page, CHANGE, fact("Change"));
  await shows(page, /<img src=x /, fact("Cause"));
  await shows(page, difference(20, 50), ".file");
  await ask("Allow");
  await shows(page, /<img src=x /, ".preview");
  await audit(page);
  await confirm(difference(20, 50));
  await reaches("Up to date", "good", ["Undo"]);
  await shows(page, /Rolled back .*pre-publish check/, CHANGES);
});

chapter("Undo rolls back the last change, and sets no pin", async () => {
  await ask("Undo");
  await confirm(difference(50, 20));
  await reaches("Change rolled back", "bad", ["Retry"]);
  await shows(page, /Revision 4 is published, with the files of 1/, ".tabs");
  await shows(page, difference(20, 50), ".file");
});

chapter("a change behind a pin is held until Unpin", async () => {
  await configure({ pin: { revision: 1 } });
  await reaches("Change rolled back", "bad", ["Unpin"]);
  await resize(30);
  await reaches("Change held", "warn", ["Unpin"]);
  await shows(page, /pinned the config to revision 1/, fact("Cause"));
  await shows(page, /kubectl quorate unpin orders/, fact("Next"));
  await ask("Unpin");
  await confirm(difference(20, 30));
  await reaches("Up to date", "good", ["Undo"]);
});

chapter("a suspended config holds a change, which then bakes", async () => {
  const rollout = { strategy: "Immediate", bakeTime: "10m" };
  await configure({ rollout, suspend: true });
  await shop.until("orders", (status) => status.phase === "Suspended");
  await resize(40);
  await reaches("Change held", "warn", []);
  await shows(page, /suspend/, fact("Cause"));
  await configure({ rollout });
  await reaches("Trying a change", "busy", ["Force promote", "Abort"]);
  await shows(page, /bak/i, fact("Progress"));
});

chapter("a user who may not read the files can still act", async () => {
  await shop.grant("editor", "patch");
  await visit(await shop.dashboard("--as=editor"));
  await ask("Abort");
  await confirm(/^The difference is not shown: you may not read the Secrets/);
  await shows(page, /^Change rolled back$/, ".title .phase");
});

chapter("that user gets one note on all that they may not read", async () => {
  const rights = "read ConfigReplicas, Pods, or Secrets";
  const lacks = "the difference and the log of a failed pod";
  await shows(page, new RegExp(`^You may not ${rights}, so this page lacks ${lacks}.$`), ".notice");
  await audit(page);
});

chapter("a change that is kept although it crashes the pods is failing", async () => {
  await visit({ url });
  await configure({ rollout: { strategy: "Immediate", maxRejected: "100%" } });
  await resize(1);
  await reaches("Up to date", "good", ["Undo"]);
  const { items } = await shop.call("GET", "Pod", "");
  for (const { metadata } of items) await shop.report(metadata.name, false);
  await reaches("Failing", "bad", ["Undo"]);
  await shows(page, /kubectl quorate undo orders/, fact("Next"));
  await shows(page, new RegExp(`The end of the log Container app in pod \\S+ ${LAST_WORDS}`));
  await shows(page, difference(30, 1), ".file");
});

chapter("a shared config first names the dependent configs that reject it", async () => {
  const share = (size) =>
    simple(shop, "defaults", null, { layers: [{ name: "all", inline: { size } }] });
  const layers = [{ name: "shared", configRef: { name: "defaults", file: "app.yaml" } }];
  const validation = { rules: [{ rule: "self.size > 0" }] };
  await share(1);
  await simple(shop, "lenient", null, { layers });
  await simple(shop, "strict", null, { layers, validation });
  await go(page, `configs/${shop.name}/defaults`);
  await shows(page, /^Up to date: 2/, fact("Dependent configs"));
  await share(0);
  await shows(
    page,
    /^Rejected .*: 1 · \S+strict Up to date: 1 · \S+lenient$/,
    fact("Dependent configs"),
  );
  await audit(page);
  await page
    .locator(`${fact("Dependent configs")} a`)
    .first()
    .click();
  await shows(page, /self.size > 0/, fact("Cause"));
  await go(page, `configs/${shop.name}/orders`);
});

chapter("without an account, or with an unknown state, the condition is shown", async () => {
  edit = (status) => delete status.account;
  await page.reload();
  const showsCondition = (selector) =>
    eventually(async () => {
      const { conditions } = (await shop.config("orders")).status;
      const [shown] = await texts(selector);
      const has = ({ message }) => message && shown.includes(message.slice(1).replaceAll("`", ""));
      assert(conditions.some(has), shown);
    });
  await shows(page, /^Failed$/, ".title .phase");
  await showsCondition(".account");
  await shows(page, /2 unhealthy .*Conditions .*Ready/);
  await go(page, "configs");
  await shows(page, /^orders Config in \S+ Failed/, "tbody");
  await showsCondition("tbody");

  edit = (status) => (status.account.state = "Unknown");
  await go(page, route);
  await reaches("State unknown", "warn", []);
  await showsCondition(".account");
  assert.deepEqual(await texts(".facts, .file"), []);
  assert.deepEqual(page.errors, []);
  await shop.call("DELETE", "DistributedConfig", "orders");
});
