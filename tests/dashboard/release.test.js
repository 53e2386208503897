// A protected Deployment, from the operator's verdict to the page and back. It needs a cluster with
// controllers and protection. No node runs the pods, so the test reports their state.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { SIDECAR_WORDS, audit, browser, fact, go, open, shows } from "./browser.js";
import { LAST_WORDS, Namespace, eventually } from "./cluster.js";

const shop = await Namespace.create();
const page = await open((await shop.dashboard()).url);
after(() => browser.close());

const state = (pattern) => shows(page, pattern, ".title .phase");
const configure = (name, size) => shop.apply("ConfigMap", name, { data: { POOL_SIZE: size } });

function deploy(name, mode, map = name) {
  const annotations = {
    "quorate.io/protect": "releases",
    "quorate.io/settle-time": "1s",
    "quorate.io/bake-time": "5m",
  };
  const container = {
    name: "app",
    image: "none",
    env: [{ name: "MODE", value: mode }],
    envFrom: [{ configMapRef: { name: map } }],
  };
  const labels = { app: name };
  const template = { metadata: { labels }, spec: { containers: [container] } };
  const spec = { selector: { matchLabels: labels }, template };
  return shop.apply("Deployment", name, { metadata: { annotations }, spec });
}

/** Waits for a pod of which nothing was reported yet, and returns its name. */
const newPod = (app) =>
  eventually(async () => {
    const { items } = await shop.call("GET", "Pod", `?labelSelector=app=${app}`);
    return items.find((pod) => pod.status.phase === "Pending").metadata.name;
  });

/** Opens the page of a new Deployment, and returns its pod when that is known to work. */
async function running(name) {
  await configure(name, "16");
  await deploy(name, "ok");
  const pod = await newPod(name);
  await shop.report(pod, true);
  await go(page, `configs/${shop.name}/deployment-${name}`);
  await shows(page, new RegExp(`${name}$`), "h1");
  await page.getByRole("link", { name: "The values in its ConfigMaps" }).click();
  await shows(page, new RegExp(`/POOL_SIZE "16" ConfigMap \\S+/${name}`), "tbody");
  await page.locator("h1 a").click();
  await shows(page, /./, ".title .phase.good");
  return pod;
}

async function ask(button, difference) {
  await page.getByRole("button", { name: button, exact: true }).click();
  await shows(page, new RegExp(`^${button} `), "dialog");
  await shows(page, difference, ".preview");
  assert.doesNotMatch(await page.locator("dialog").innerText(), SIDECAR_WORDS);
}

async function act(button, difference) {
  await ask(button, difference);
  await page.locator("dialog .primary").click();
  await page.getByRole("button", { name: "Dismiss" }).click();
}

test("a halt shows both values, and its difference and log outlast the rollback", async () => {
  const old = await running("web");
  await deploy("web", "leak");
  const canary = await newPod("web");
  await shop.report(canary, false);
  await state(/halted/);
  await shows(page, /^variable MODE .* by Helm$/, fact("Change"));
  await shows(page, new RegExp(`${canary} crashed`), fact("Cause"));
  await shows(page, new RegExp(`^Old pods 1 pod: Ready ${old} New pods 1 pod: `), ".sides");
  const evidence = new RegExp(`in pod ${canary} ${LAST_WORDS} variable MODE -ok \\+leak$`);
  await shows(page, evidence, ".file");
  assert.doesNotMatch(await page.locator("main").innerText(), SIDECAR_WORDS);
  await audit(page);

  await page.getByRole("link", { name: "The values in its ConfigMaps" }).click();
  await shows(page, /^\/MODE "ok" old pods "leak" halted release .*SIZE "16" ConfigMap/, "tbody");
  await shows(page, /on the old version.* to the halted release \(\+\) variable MODE -ok/);
  await audit(page);
  await go(page, "configs?q=leak");
  await shows(page, /\/MODE "leak" in the halted release/, "tbody");
  await go(page, `configs/${shop.name}/deployment-web`);

  await deploy("web", "ok");
  await shows(page, new RegExp(`${canary} crashed`), fact("Why it failed"));
  await page.reload();
  await shows(page, evidence, ".file");
  await shows(page, /Reverted the failed change .* Halted/, "[aria-label=Changes]");
});

test("the dialogs of a release show its variable and its ConfigMap", async () => {
  const release =
    /^What the release changes: variable MODE -ok \+leak \S+SIZE changed .*-16 .*\+0[^+]*$/;
  await running("cart");
  await configure("cart-2", "0");
  await deploy("cart", "leak", "cart-2");
  await shows(page, /-ok \+leak .*SIZE changed/, ".file");
  await ask("Halt", release);
  await audit(page);
  await page.locator("dialog .primary").click();
  await state(/halted/);
  for (const button of ["Retry", "Let through"]) {
    await ask(button, release);
    await page.getByRole("button", { name: "Cancel" }).click();
  }
  await page.getByRole("link", { name: "The values in its ConfigMaps" }).click();
  await shows(page, /\/POOL_SIZE "0" halted release/, "tbody");
  await shows(page, /POOL_SIZE changed .*-16 .*\+0/, ".file");
});

test("a change of a ConfigMap bakes, and buttons roll it back and try it again", async () => {
  await running("api");
  await configure("api", "0");
  await shop.report(await newPod("api"), true);
  await shows(page, /^\d+m.* of 5m left$/, fact("Bake time"));
  await shows(page, /POOL_SIZE changed .*-16 .*\+0/, ".file");
  await act("Undo", /POOL_SIZE changed .*-0 .*\+16/);
  await state(/rolled back/);
  await shows(page, /POOL_SIZE changed .*-16 .*\+0/, ".file");
  await act("Retry", /POOL_SIZE changed .*-16 .*\+0/);
  await state(/Trying/);
  assert.deepEqual(page.errors, []);
});
