// The list of configs and protected workloads.

import { Bar, ListPage, Stat, html, number, sentence } from "../ui.js";
import {
  AWAITS_COMMAND,
  Rejections,
  State,
  conditionOf,
  isKnown,
  lacksPods,
  readyPods,
  stateOf,
  subjectOf,
  toneOf,
} from "./account.js";
import { Matches } from "./search.js";

function podsOfConfig(status) {
  const { pods, candidate } = status;
  if (!pods?.desired) return html`<span class="muted">no pods</span>`;
  const busy = candidate?.strategy === "Canary" ? candidate.accepted : 0;
  // Pods may be crashing on the files that they have applied.
  const tone = toneOf(status) === "good" ? "good" : "neutral";
  const parts = { [tone]: pods.applied, busy, bad: pods.rejected, warn: pods.stale };
  return html`
    <span class="meter">
      <${Bar} parts=${parts} total=${pods.desired} />
      ${pods.summary} applied
    </span>
  `;
}

function podsOfWorkload(status) {
  if (!isKnown(status)) return null;
  const [ready, { desired }] = [readyPods(status.account), status.account];
  if (!ready && !desired) return html`<span class="muted">no pods</span>`;
  const tone = toneOf(status);
  const parts = {
    [tone === "good" ? "good" : "neutral"]: ready,
    bad: tone === "bad" ? desired - ready : 0,
  };
  return html`
    <span class="meter">
      <${Bar} parts=${parts} total=${Math.max(ready, desired)} />
      ${ready > desired ? ready : `${ready}/${desired}`} ready
    </span>
  `;
}

const columns = {
  Name: ({ namespace, name, workload }) => html`
    <a href="#/configs/${namespace}/${name}">${workload?.name ?? name}</a>
    <small>${`${workload?.kind ?? "Config"} in ${namespace}`}</small>
  `,
  State: (status) =>
    html`<p class="brief"><${State} status=${status} /></p><${Rejections} status=${status} />`,
  Pods: (status) => (status.workload ? podsOfWorkload : podsOfConfig)(status),
  Message: (status) => {
    const note = (text) => html`<p class="muted message clamp">${sentence(text)}</p>`;
    if (!isKnown(status)) return note(conditionOf(status));
    const { account, awaitsCommand } = status;
    return html`
      <p class="message clamp">${subjectOf(account.change)}</p>
      ${note(awaitsCommand ? AWAITS_COMMAND : (account.cause ?? account.progress))}
    `;
  },
};

const OUTCOMES = {
  bad: "Failed",
  warn: "Failed",
  busy: "InProgress",
  good: "Ready",
  plain: "Ready",
};
/** A shared config needs a person if a dependent config has rejected its change. */
const urgencyOf = (item) =>
  item.account?.users?.rejected && toneOf(item) !== "bad" ? "warn" : toneOf(item);
const outcomeOf = (item) => OUTCOMES[urgencyOf(item)];

function summary(items) {
  const having = (outcome) => items.filter((item) => outcomeOf(item) === outcome).length;
  const pods = (field) => number(items.reduce((sum, { pods }) => sum + (pods?.[field] ?? 0), 0));
  const stat = (label, outcome, tone) =>
    html`<${Stat} label=${label} tone=${having(outcome) ? tone : ""}>${having(outcome)}<//>`;
  const workloads = items.filter((item) => item.workload);
  const applied = html`
    <${Stat} label="Pods applied">
      ${pods("applied")}
      <span> / ${pods("desired")}</span>
    <//>
  `;
  return html`
    <dl class="stats">
      ${stat("Need attention", "Failed", "bad")}
      ${stat("In progress", "InProgress", "busy")}
      ${stat("Ready", "Ready", "good")}
      ${workloads.length ? html`<${Stat} label="Workloads">${workloads.length}<//>` : applied}
    </dl>
  `;
}

/** Failures that the service suffers from come first, and then those that were stopped in time. */
function order(item) {
  const [{ account, workload }, tone] = [item, urgencyOf(item)];
  const suffers = account && (account.state === "Failing" || (workload && lacksPods(account)));
  if (tone === "bad" && suffers) return 0;
  return { bad: 1, warn: 2, busy: 3, good: 4, plain: 4 }[tone];
}

const keywords = (item) => `${item.workload?.name ?? ""} ${stateOf(item)}`;

export const Configs = () => html`
  <${ListPage}
    kind="configs"
    title="overview"
    things="protected workloads or configs"
    lead="Whatever needs a person comes first."
    prompt="Search names, keys and values"
    below=${(text, items) => text && html`<${Matches} text=${text} items=${items} />`}
    ...${{ columns, summary, order, keywords }}
  />
`;
