// The page and the row of a protected workload, for each sample account of cli/tests/states.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { SAMPLES, keepLog, stage, stagedDashboard } from "./accounts.js";
import { SIDECAR_WORDS, audit, browser, fact, go, open, shows, violations } from "./browser.js";
import { Namespace, eventually } from "./cluster.js";
import { simple } from "./shop.js";

const BUTTONS = {
  Retry: "Retry",
  Promote: "Let through",
  Undo: "Undo",
  Halt: "Halt",
  Allow: "Allow",
  Unpin: "Unpin",
};
const GREEN = ".good:not(.file *), .dot.well";

const shop = await Namespace.create();
for (const [name, account] of Object.entries(SAMPLES)) await stage(shop, name, account);
const page = await open((await stagedDashboard(shop)).url);
after(() => browser.close());

const texts = (selector) => page.locator(selector).allInnerTexts();
const amount = (selector) => page.locator(selector).count();
/** The page begins sentences with a capital, and shows commands without their backticks. */
const plain = (text) => text.replaceAll("`", "").replace(/\s+/g, " ").trim().toLowerCase();
const plainText = async (selector) => plain((await texts(selector)).join(" "));
const says = async (selector, text = "") => assert.equal(await plainText(selector), plain(text));
const setClock = (time, seconds) => page.clock.setFixedTime(Date.parse(time) + seconds * 1000);
const sample = (holds) => Object.values(SAMPLES).find(holds);

async function visit(name) {
  await go(page, `configs/${shop.name}/${name}`);
  await page.locator("h1", { hasText: new RegExp(`^Deployment \\S+ / ${name}$`) }).waitFor();
}

async function assertPods({ pods = [] }) {
  const titles = await texts(".sides h2");
  const sides = titles.includes("Pods")
    ? { Pods: pods[0].version }
    : { "Old pods": "Old", "New pods": "New" };
  assert.deepEqual(titles, pods.length ? Object.keys(sides) : []);
  assert.equal(await amount(".sides .dots"), pods.length);
  assert(titles.length === 2 || pods.every((group) => group.version === pods[0].version));
  for (const [title, version] of Object.entries(sides)) {
    const shown = await plainText(`.sides .card:has(h2:text-is("${title}"))`);
    for (const { count, state, names } of pods.filter((group) => group.version === version)) {
      const group = `${count} ${count === 1 ? "pod" : "pods"}: ${state} ${names.join(", ")}`;
      assert(shown.includes(plain(group)), `${group} in ${shown}`);
    }
  }
}

const bakedShare = () =>
  page.locator(`${fact("Bake time")} .bar`).evaluate((bar) => {
    return parseFloat(bar.firstChild?.style.width ?? 0) / 100;
  });

async function assertBake({ bake }) {
  if (!bake) return assert.equal(await amount(fact("Bake time")), 0);
  await shows(page, bake.endsAt ? /^10s of .* left$/ : /when a new pod is healthy/, "[role=timer]");
  const expected = bake.endsAt ? 1 - 10 / bake.seconds : 0;
  assert(Math.abs((await bakedShare()) - expected) < 0.001);
}

test("the samples have every state", () => {
  const states = new Set(Object.values(SAMPLES).map((account) => account.state));
  const calm = "Stable Waiting Trying RollingOut";
  const troubled = "Halted TakenBack Held Failing SecretsDiffer Unprotected Unknown";
  assert.deepEqual(states, new Set(`${calm} ${troubled}`.split(" ")));
});

for (const [name, account] of Object.entries(SAMPLES)) {
  test(`the page prints the account ${name}`, async () => {
    await setClock(account.bake?.endsAt ?? account.since, account.bake?.endsAt ? -10 : 20);
    await visit(name);
    await says(".title .phase", account.summary);
    assert.doesNotMatch(await plainText("main"), SIDECAR_WORDS);
    const buttons = (account.actions ?? []).map((action) => BUTTONS[action]);
    assert.deepEqual((await texts("[aria-label=Actions] button")).sort(), buttons.sort());
    const isWell = account.state === "Stable" && account.pods?.every((group) => group.ready);
    assert.equal((await amount(GREEN)) > 0, Boolean(isWell));
    if (account.state === "Unknown") {
      await says(".account", account.cause);
      return assert.equal(await amount(".sides"), 0);
    }
    await says(".account h2", account.serving);
    await says(fact("Cause"), account.cause);
    await says(fact("Next"), account.next);
    await says(fact("Checks"), account.judged);
    await says(fact("Notes"), account.notes?.join(" "));
    const commands = [...(account.next ?? "").matchAll(/`(.+?)`/g)].map(([, command]) => command);
    assert.deepEqual(await texts(`${fact("Next")} code`), commands);
    assert.equal(await amount(fact("Next try")), account.retryAt ? 1 : 0);
    const whole = await plainText("main");
    for (const told of [account.serving, account.cause, account.next].filter(Boolean)) {
      assert.equal(whole.split(plain(told)).length - 1, 1, told);
    }
    await assertPods(account);
    await assertBake(account);
  });
}

test("the bake time moves by itself", async () => {
  const account = sample(({ bake }) => bake?.endsAt);
  await stage(shop, "web", account);
  await setClock(account.bake.endsAt, -10);
  await visit("web");
  await shows(page, /^10s of /, fact("Bake time"));
  await setClock(account.bake.endsAt, 1);
  await shows(page, /^The time is over$/, fact("Bake time"));
  assert.equal(await bakedShare(), 1);
  await audit(page);
});

test("after a rollback by the tool, the page still says why the release failed", async () => {
  const account = sample(
    ({ state, history }) => state === "Stable" && history[0].outcome === "Reverted",
  );
  await stage(shop, "web", account);
  await eventually(() => says(fact("Why it failed"), account.history[1].cause));
});

test("a stable workload that lacks a pod is not green", async () => {
  await stage(shop, "web", SAMPLES.stable);
  await shows(page, /./, ".phase.good");
  await stage(shop, "web", { ...SAMPLES.stable, desired: SAMPLES.stable.desired + 1 });
  await shows(page, /./, ".phase.warn");
  assert.equal(await amount(GREEN), 0);
});

test("an unknown state shows nothing of the last account", async () => {
  await stage(shop, "web", { ...SAMPLES.stable, state: "Unknown", cause: "it cannot be read" });
  await shows(page, /^It cannot be read$/, ".account");
  await says(".title .phase", "state unknown");
  assert.equal(await amount(`.sides, ${GREEN}`), 0);
});

test("a log that is stored after the verdict appears by itself", async () => {
  await stage(shop, "late", SAMPLES.halted);
  async function answerAndThenStore(route) {
    const response = await route.fetch();
    assert.deepEqual((await response.json()).containers, []);
    await keepLog(shop, "late", SAMPLES.halted.change.to, "panic: too late");
    await route.fulfill({ response });
  }
  await page.route(/late\/evidence$/, answerAndThenStore, { times: 1 });
  await visit("late");
  await eventually(async () => {
    await page.clock.fastForward(1000);
    await says(".log", "panic: too late");
  });
  await audit(page);
});

test("the verdict from before a command is not shown as its answer", async () => {
  await stage(shop, "retried", SAMPLES.halted);
  await visit("retried");
  await page.getByRole("button", { name: "Retry" }).click();
  await shows(page, /^Retry the change of \S+\/retried\? .* is tried again/, "dialog");
  // Without its ReplicaSets, only the name of the field is known.
  await shows(page, /variable MODE changed values are not shown$/, ".preview");
  await page.locator("dialog .primary").click();
  await shows(page, /has not answered the last command/, ".account h2");
  await says(".title .phase", "command sent");
  await says(fact("Before it"), SAMPLES.halted.summary);
  assert.equal(await amount(fact("Next")), 0);
});

test("a workload's page has no word of a config, for a viewer or without an account", async () => {
  const foreign = /\bconfigs?\b|ConfigReplica|stamp|its release|taken back|revision|\b403\b/i;
  await shop.grant("viewer");
  await stage(shop, "bare", SAMPLES.stable, { account: undefined });
  const viewer = await open((await stagedDashboard(shop, "--as=viewer")).url);
  await shows(viewer, /^Overview$/, "h1");
  for (const [name, text] of Object.entries({
    "taken-back": /^You may not read Deployments or Secrets, so this page lacks the diff/,
    bare: /^You may not read Deployments.$/,
  })) {
    await go(viewer, `configs/${shop.name}/${name}`);
    await shows(viewer, text, ".notice");
    assert.doesNotMatch(await viewer.locator("body").innerText(), foreign);
  }
  await viewer.getByRole("link", { name: "The values in its ConfigMaps" }).click();
  await shows(viewer, /^(?!.*Layers).*No values to show/);
  await shop.call("DELETE", "DistributedConfig", "bare");
  await shows(viewer, /no longer protects it/);
  await viewer.close();
});

test("a workload links to the configs that its sidecars read", async () => {
  await simple(shop, "flags", { size: 1 });
  const configs = [
    { name: "flags", state: "Stable", message: "up to date" },
    { name: "gone", message: "it does not exist" },
  ];
  await stage(shop, "reader", { ...SAMPLES.stable, configs });
  await visit("reader");
  await shows(page, /^flags · Up to date gone · It does not exist$/, fact("Configs"));
  assert.deepEqual(await violations(page), []);
  await page.getByRole("link", { name: "flags" }).click();
  await shows(page, /^\S+ \/ flags Up to date/);
  // A config is well without pods.
  assert.equal(await amount(".phase.good"), 1);
  await shop.call("DELETE", "DistributedConfig", "flags");
});

test("pods without names are only counted, and a pin is named", async () => {
  const pods = [{ ...SAMPLES.stable.pods[0], count: 3, names: [] }];
  const pin = { revision: 1, holdsChange: true };
  await stage(shop, "nameless", { ...SAMPLES.stable, pods, pin });
  await visit("nameless");
  await says(".sides li", "3 pods: ready");
  await says(fact("Pin"), "revision 1, which keeps a later change from the pods");
});

test("markup in an account stays text", async () => {
  const markup = (place) => `<img src=x onerror=alert(1) alt=${place}>`;
  const { halted } = SAMPLES;
  const change = {
    ...halted.change,
    by: markup("by"),
    fields: [markup("field")],
    sources: [{ name: markup("source"), layer: markup("layer"), keys: [markup("key")] }],
    cause: markup("history"),
  };
  const account = {
    ...halted,
    ...Object.fromEntries(["summary", "serving", "cause"].map((key) => [key, markup(key)])),
    next: `run \`${markup("command")}\``,
    progress: markup("progress"),
    configs: [{ name: markup("config"), message: markup("message") }],
    notes: [markup("note")],
    pods: [{ ...halted.pods[0], state: markup("state"), names: [markup("pod")] }],
    change,
    history: [change],
  };
  const gates = [{ name: "a", checkedAt: halted.since, failures: 1, message: markup("gate") }];
  await keepLog(shop, "hostile", change.to, markup("log"));
  const liveSources = { "secret/a": markup("live") };
  await stage(shop, "hostile", account, { gates, liveSources });
  await visit("hostile");
  await shows(page, /<img/, ".log");
  const whole = await page.locator("main").innerText();
  const places = "by field source key history summary serving cause command note state pod gate";
  for (const place of `${places} log live layer progress config message`.split(" "))
    assert(whole.includes(markup(place)), place);
  assert.equal(await amount("main img"), 0);
  await go(page, "configs");
  await page.getByRole("searchbox").fill("hostile");
  await shows(page, /^hostile .*alt=summary>.*alt=field>.*alt=cause>$/, "tbody");
  assert.equal(await amount("main img"), 0);
  assert.deepEqual(page.errors, []);
});

test("no row of a workload has the words of a sidecar", async () => {
  await go(page, "configs");
  await page.getByRole("searchbox").fill("");
  for (const [name, { summary }] of Object.entries(SAMPLES)) {
    await eventually(() => says(`tr:has(a:text-is("${name}")) .phase`, summary));
  }
  assert.doesNotMatch(await plainText("main"), SIDECAR_WORDS);
});

test("the list puts what needs a person first", async () => {
  const mixed = await Namespace.create();
  const samples = {
    a: "stable",
    b: "trying",
    c: "held",
    d: "halted",
    f: "failing",
    h: "halted-in-an-outage",
  };
  for (const [name, state] of Object.entries(samples)) await stage(mixed, name, SAMPLES[state]);
  await simple(mixed, "e", null, { layers: [{ name: "a", configMapRef: { name: "missing" } }] });
  await simple(mixed, "g", { size: 1 });
  await page.goto(`${(await stagedDashboard(mixed)).url}`);
  await shows(page, /^f h d c e b a g$/, "tbody a");
  await shows(page, /^Need attention 5 In progress 1 Ready 2 Workloads 6$/, ".stats");
  await audit(page);
  await page.getByRole("searchbox").fill("halted");
  await shows(page, /^h d$/, "tbody a");
});
