// Shows the sample accounts of cli/tests/states through the real plugin. The operator would
// overwrite them, so each waits in an annotation, which a link to the API server makes the status.

import { readFileSync, readdirSync } from "node:fs";

const FOLDER = "../../cli/tests/states";
const STAGED = "test.example/status";
const IN_PROGRESS = ["Waiting", "Trying", "RollingOut"];

const sampleFiles = readdirSync(FOLDER).filter((file) => file.endsWith(".json"));
export const SAMPLES = Object.fromEntries(
  sampleFiles.map((file) => [file.slice(0, -5), JSON.parse(readFileSync(`${FOLDER}/${file}`))]),
);

/** The rest of the status that comes with an account, as far as the plugin reads it. */
function statusWith(account) {
  const { state, since, cause = "", actions = [] } = account;
  const offers = (...some) => some.some((action) => actions.includes(action));
  const isReady = state === "Stable";
  const ready = {
    type: "Ready",
    status: isReady ? "True" : "False",
    reason: offers("Retry") ? "PodsFailing" : "Staged",
    message: cause,
    lastTransitionTime: since,
  };
  const entry = (revision) => ({
    revision,
    hash: `sha256:${`${revision}`.repeat(64)}`,
    time: since,
  });
  return {
    account,
    phase: isReady ? "Published" : IN_PROGRESS.includes(state) ? "Progressing" : "Failed",
    conditions: [ready],
    revision: 2,
    hash: entry(2).hash,
    history: [entry(2), entry(1)],
    bakingSince: offers("Retry", "Promote", "Halt") ? since : undefined,
    denied: offers("Allow") ? `${entry(2).hash}..${entry(3).hash}` : undefined,
  };
}

function unstage(config) {
  const { annotations, generation } = config.metadata;
  if (!annotations?.[STAGED]) return;
  config.status = { ...JSON.parse(annotations[STAGED]), observedGeneration: generation };
}

/** Starts a dashboard that sees the staged accounts. */
export async function stagedDashboard(shop, ...options) {
  const link = await shop.editingLink(unstage);
  return shop.dashboard(`--kubeconfig=${link}`, "--cluster=link", ...options);
}

function workloadSpec(name, mode = "ok") {
  const labels = { app: name };
  const env = [
    { name: "MODE", value: mode },
    { name: "PORT", value: "8080" },
  ];
  const container = { name: "app", image: "none", env };
  const template = { metadata: { labels }, spec: { containers: [container] } };
  return { selector: { matchLabels: labels }, template };
}

/** Creates or changes a Deployment with a config of the same name, which has this account. */
export async function stage(shop, name, account, moreStatus) {
  await shop.apply("Deployment", name, { spec: workloadSpec(name) });
  const pin = account.actions?.includes("Unpin") ? { revision: 1 } : undefined;
  const status = JSON.stringify({ ...statusWith(account), ...moreStatus });
  return shop.apply("DistributedConfig", name, {
    metadata: { annotations: { [STAGED]: status } },
    spec: { workload: { kind: "Deployment", name }, pin },
  });
}

/** Stores the log of a pod that has failed with this version, as the operator does. */
export function keepLog(shop, name, { hash, template }, log, pod = `${name}-1`) {
  const failed = { hash, template, name: pod, containers: [{ name: "app", log }] };
  const secret = {
    metadata: { name: `${name}.quorate-failure` },
    type: "quorate.io/failure",
    stringData: { "failure.json": JSON.stringify(failed) },
  };
  // The chart's policies let only the operator and this group write such a Secret.
  const recovery = {
    "impersonate-user": "repairer",
    "impersonate-group": ["quorate:recovery", "system:masters"],
  };
  return shop.call(
    "PATCH",
    "Secret",
    `${secret.metadata.name}?fieldManager=test`,
    secret,
    recovery,
  );
}

/** A sample for a workload of this name, whose state began some seconds ago. */
export function recent(sample, name, seconds) {
  const shift = Date.now() - seconds * 1000 - Date.parse(SAMPLES[sample].since);
  const moved = (time) => new Date(Date.parse(time) + shift).toISOString().replace(/\.\d+/, "");
  const text = JSON.stringify(SAMPLES[sample]).replace(/\d{4}-[\d-]+T[\d:]+Z/g, moved);
  return JSON.parse(text.replace(/\bweb\b/g, name));
}

/** Stages a halted release together with its ReplicaSets and its log. */
export async function stageHalt(shop, name) {
  const account = { ...recent("halted", name, 130), notes: [] };
  const { from, to } = account.change;
  await shop.apply("ReplicaSet", from.name, { spec: workloadSpec(name) });
  await shop.apply("ReplicaSet", to.name, { spec: workloadSpec(name, "leak") });
  const log = "listening on :8080\npanic: connection pool exhausted\n";
  await keepLog(shop, name, to, log, account.pods[0].names[0]);
  await stage(shop, name, account);
  await shop.apply("Deployment", name, { spec: workloadSpec(name, "leak") });
}
