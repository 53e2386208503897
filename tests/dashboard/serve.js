// `make dashboard`: serves the showcase, with the files of cli/web as they are on disk.

import { resolve } from "node:path";
import { Namespace } from "./cluster.js";
import { showcase } from "./shop.js";

process.env.QUORATE_WEB = resolve("../../cli/web");
const shop = await Namespace.create("shop");
await showcase(shop);
const { child, url } = await shop.dashboard();
console.log(`${url}\nKUBECONFIG=${process.env.KUBECONFIG}`);
child.ref();
