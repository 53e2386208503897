// `make dashboard`: serves the showcase and the sample accounts, with cli/web as it is on disk.

import { resolve } from "node:path";
import { SAMPLES, recent, stage, stageHalt, stagedDashboard } from "./accounts.js";
import { Namespace } from "./cluster.js";
import { showcase } from "./shop.js";

process.env.QUORATE_WEB = resolve("../../cli/web");
const shop = await Namespace.create("shop");
await showcase(shop);
for (const name of Object.keys(SAMPLES)) await stage(shop, name, recent(name, name, 5));
await stageHalt(shop, "web");
const { child, url } = await stagedDashboard(shop);
console.log(`${url}\nKUBECONFIG=${process.env.KUBECONFIG}`);
child.ref();
