// `make dashboard-pictures`: takes the pictures of docs/reference/dashboard.md.

import { recent, stage, stageHalt, stagedDashboard } from "./accounts.js";
import { WIDE, browser, go, open, shows } from "./browser.js";
import { Namespace } from "./cluster.js";
import { environments } from "./environments.js";
import { showcase } from "./shop.js";

const shop = await Namespace.create("shop");
await showcase(shop);
await stageHalt(shop, "web");
await stage(shop, "api", { ...recent("trying", "api", 15), notes: [] });
const page = await open((await stagedDashboard(shop)).url, { deviceScaleFactor: 1.5 });

async function take(name, route, text, { colorScheme = "light", click, ...size }) {
  await page.emulateMedia({ colorScheme });
  await page.setViewportSize({ ...WIDE, ...size });
  await go(page, route);
  await shows(page, text);
  if (click) {
    await page.getByRole("button", { name: click }).click();
    await page.locator("dialog .file").waitFor();
  }
  await page.screenshot({ path: `../../docs/dashboard/${name}.png` });
}

const checkout = "configs/shop/checkout";
await take("configs", "configs", /rolled back.*Trying/, { height: 680 });
await take("trying", "configs/shop/api", /left.*Changes/, { height: 400 });
await take("halted", "configs/shop/web", /exhausted.*leak/, { height: 746 });
await take("halted-values", "configs/shop/web/values", /"ok" old pods/, { height: 640 });
await take("rolled-back", "configs/shop/search", /positive.*size: 0/, {
  height: 972,
  colorScheme: "dark",
});
await take("values", "configs/shop/payments/values", /redacted/, { height: 720 });
await take("history", `${checkout}/history`, /oneClick: true/, { height: 670 });
await take("pods", `${checkout}/pods`, /eu-west-1c/, {});
await take("locks", "locks", /orders-1/, { height: 500 });
await take("counters", "counters", /342/, { height: 420 });
await take("queues", "queues", /3 of 50/, { height: 420 });
await take("rollout", checkout, /left to bake.*oneClick.*eu-west-1c.*Passed/, { height: 1335 });
await take("narrow", checkout, /left to bake/, { width: 390, height: 950, colorScheme: "dark" });
await take("confirm", checkout, /left to bake/, { height: 840, click: "Abort" });

const [staging, production] = [await Namespace.create("stage"), await Namespace.create("prod")];
await environments(staging, production);
await page.goto(`${(await staging.dashboard("--to-namespace=prod")).url}`);
await page.getByRole("searchbox").fill("timeout=5");
await take("search", "configs", /searched/, { height: 560 });
await take("compare", "compare", /Only in/, { height: 520 });
await browser.close();
