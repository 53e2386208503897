// Opens manifests in yaml-language-server, as an editor does.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { readFileSync, readdirSync } from "node:fs";
import { createRequire } from "node:module";
import { after, test } from "node:test";

// Only `require` searches NODE_PATH, the machine's cache.
const require = createRequire(import.meta.url);
const rpc = require("vscode-jsonrpc/node");
const ROOT = new URL("../../../", import.meta.url);

const program = `${process.env.NODE_PATH}/yaml-language-server/bin/yaml-language-server`;
const child = spawn(process.execPath, [program, "--stdio"]);
after(() => child.kill());
const server = rpc.createMessageConnection(child.stdout, child.stdin);
const waiting = new Map();
server.onNotification("textDocument/publishDiagnostics", ({ uri, diagnostics }) =>
  waiting.get(uri)?.(diagnostics.map(({ message }) => message)),
);
// The server must not download catalogues of schemas.
const settings = {
  validate: true,
  completion: true,
  schemaStore: { enable: false },
  kubernetesCRDStore: { enable: false },
};
server.onRequest("workspace/configuration", ({ items }) =>
  items.map(({ section }) => (section === "yaml" ? settings : {})),
);
server.onRequest(() => null);
server.listen();
const capabilities = { workspace: { configuration: true } };
await server.sendRequest("initialize", { processId: process.pid, rootUri: null, capabilities });
await server.sendNotification("initialized", {});

/** Opens a manifest with the comment that the manual shows. Returns its address and its problems. */
async function open(kind, manifest) {
  const schema = new URL(`crds/schemas/${kind.toLowerCase()}_v1alpha1.json`, ROOT);
  const uri = `file:///manifest-${waiting.size}.yaml`;
  const text = `# yaml-language-server: $schema=${schema}\n${manifest}`;
  const problems = new Promise((resolve) => waiting.set(uri, resolve));
  const textDocument = { uri, languageId: "yaml", version: 1, text };
  await server.sendNotification("textDocument/didOpen", { textDocument });
  return { uri, problems: await problems };
}

const object = (kind, spec) =>
  `apiVersion: quorate.io/v1alpha1\nkind: ${kind}\nmetadata: {name: web}\nspec:\n  ${spec}`;
const config = (spec) => object("DistributedConfig", spec);
const options = { timeout: 60_000 };

test("the configs of the examples have no problem", options, async () => {
  const folder = new URL("docs/examples/", ROOT);
  const files = readdirSync(folder).filter((name) => name.endsWith(".yaml"));
  const documents = files.flatMap((name) =>
    readFileSync(new URL(name, folder), "utf8").split(/^---$/m),
  );
  const configs = documents.filter((text) => /^kind: DistributedConfig$/m.test(text));
  assert(configs.length > 5);
  for (const { problems } of await Promise.all(
    configs.map((text) => open("DistributedConfig", text)),
  ))
    assert.deepEqual(problems, []);
});

test("typos and wrong values are marked", options, async () => {
  const cases = [
    ["DistributedConfig", "layers: [{name: a, inlin: {}}]", /inlin is not allowed/],
    ["DistributedConfig", "rollout: {strategy: Canery}", /Canary/],
    ["DistributedConfig", "rollout: {steps: [{pods: true}]}", /Incorrect type/],
    ["DistributedConfig", "layers: [{inline: {any: {key: 1}}}]", /^Missing property "name"\.$/],
    ["DistributedCounter", "max: many", /Incorrect type/],
    ["DistributedQueue", "maxLenght: 5", /maxLenght is not allowed/],
    ["ClusterQuorum", "member: []", /member is not allowed/],
  ];
  const check = async ([kind, spec, expected]) =>
    assert.match((await open(kind, object(kind, spec))).problems.join("\n"), expected);
  await Promise.all(cases.map(check));
});

test("fields are completed, with their descriptions", options, async () => {
  const { uri } = await open("DistributedConfig", config("rollout:\n    str"));
  const position = { line: 6, character: 7 };
  const { items } = await server.sendRequest("textDocument/completion", {
    textDocument: { uri },
    position,
  });
  const strategy = items.find(({ label }) => label === "strategy");
  assert.match(JSON.stringify(strategy.documentation), /Canary/);
});
