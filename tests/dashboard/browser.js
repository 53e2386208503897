// Drives Chromium.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { test } from "node:test";
import { DEADLINE, eventually } from "./cluster.js";

// Only `require` searches NODE_PATH, the machine's cache.
const require = createRequire(import.meta.url);
const AXE = readFileSync(require.resolve("axe-core/axe.min.js"), "utf8");
export const WIDE = { width: 1280, height: 800 };

export const browser = await require("playwright-core").chromium.launch({
  executablePath: process.env.CHROMIUM,
  env: { ...process.env, LD_PRELOAD: `${process.env.NODE_PATH}/../no-netlink.so` },
  args: ["--disable-gpu", "--no-proxy-server", "--host-resolver-rules=MAP *.example 127.0.0.1"],
});

/** Opens a tab. Its `errors` collect exceptions, and what the CSP has blocked. */
export async function open(url, options) {
  const context = await browser.newContext({ viewport: WIDE, ...options });
  context.setDefaultTimeout(DEADLINE);
  const page = Object.assign(await context.newPage(), { errors: [] });
  page.on("pageerror", (error) => page.errors.push(error.stack));
  page.on(
    "console",
    (line) => /Content Security/.test(line.text()) && page.errors.push(line.text()),
  );
  await page.goto(`${url}`);
  return page;
}

export const go = (page, route) => page.evaluate((route) => (location.hash = `/${route}`), route);

/** Waits until the visible text of all these elements matches. */
export const shows = (page, pattern, selector = "main") =>
  eventually(async () => {
    const texts = await page.locator(selector).allInnerTexts();
    assert.match(texts.join(" ").replace(/\s+/g, " ").trim(), pattern);
  });

/** Runs axe-core: all of its default rules and that of WCAG 2.2, or only the named ones. */
export async function violations(page, runOnly) {
  if (!(await page.evaluate("'axe' in window"))) await page.evaluate(AXE);
  return page.evaluate(async (runOnly) => {
    const rules = { "target-size": { enabled: true } };
    const { violations } = await axe.run({
      runOnly,
      rules,
      preload: false,
      resultTypes: ["violations"],
    });
    return violations.flatMap(({ id, nodes }) =>
      nodes.map((node) => `${id}: ${node.html}: ${node.failureSummary}`),
    );
  }, runOnly);
}

/** Checks the view as it is, and then on a dark screen of 320 pixels. */
export async function audit(page) {
  assert.deepEqual(await violations(page), []);
  await page.emulateMedia({ colorScheme: "dark" });
  await page.setViewportSize({ ...WIDE, width: 320 });
  assert.deepEqual(
    await violations(page, ["color-contrast", "target-size", "scrollable-region-focusable"]),
    [],
  );
  assert.equal(await page.evaluate("document.documentElement.scrollWidth"), 320);
  await page.emulateMedia({ colorScheme: "light" });
  await page.setViewportSize(WIDE);
  assert.deepEqual(page.errors, []);
}

/** The words of a sidecar's rollout, and hashes. kubectl's own `--to-revision` is none of them. */
export const SIDECAR_WORDS = /published|candidate|applied|(?<!--to-)revision|sha256|[\da-f]{12}/i;

/** Selects what an account says under this label. */
export const fact = (label) => `.facts dt:text-is("${label}") + dd`;

let hasFailed = false;
/** A test that is skipped after a failure, since it would only wait for its deadline. */
export const chapter = (name, run) =>
  test(name, async (context) => {
    if (hasFailed) return context.skip();
    hasFailed = true;
    await run();
    hasFailed = false;
  });
