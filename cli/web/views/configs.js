// The list of configs and protected workloads.

import { Bar, ListPage, Phase, Stat, html, number, sentence } from "../ui.js";
import {
  AWAITS_COMMAND,
  State,
  lacksPods,
  readyPods,
  stateOf,
  subjectOf,
  toneOf,
} from "./workload.js";

const CONFIG = {
  Config: ({ namespace, name }) => html`
    <a href="#/configs/${namespace}/${name}">${name}</a>
    <small>${namespace}</small>
  `,
  Phase: (status) => html`<${Phase} status=${status} />`,
  Revision: ({ revision = "none", candidate }) => [
    revision,
    candidate && html`<b class="busy"> → ${candidate.revision}</b>`,
  ],
  Applied: ({ pods, candidate }) => {
    if (!pods?.desired) return html`<span class="muted">no pods</span>`;
    const busy = candidate?.strategy === "Canary" ? candidate.accepted : 0;
    const parts = { good: pods.applied, busy, bad: pods.rejected, warn: pods.stale };
    return html`
      <span class="meter">
        <${Bar} parts=${parts} total=${pods.desired} />
        ${pods.summary}
      </span>
    `;
  },
  Message: ({ candidate, ready, message, unmet }) => {
    const text = ready === "True" && unmet ? unmet.join("; ") : message;
    return html`<p class="muted message clamp">${sentence(candidate?.message ?? text)}</p>`;
  },
};

const isKnown = ({ account }) => account && account.state !== "Unknown";

const WORKLOAD = {
  Name: ({ namespace, name, workload }) => html`
    <a href="#/configs/${namespace}/${name}">${workload.name}</a>
    <small>${`${workload.kind} in ${namespace}`}</small>
  `,
  State: (status) => html`<p class="brief"><${State} status=${status} /></p>`,
  Pods: (status) => {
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
  },
  Message: (status) => {
    const note = (text) => html`<p class="muted message clamp">${sentence(text)}</p>`;
    if (!isKnown(status)) return note(status.message);
    const { account, awaitsCommand } = status;
    return html`
      <p class="message clamp">${subjectOf(account.change)}</p>
      ${note(awaitsCommand ? AWAITS_COMMAND : account.cause)}
    `;
  },
};

/** A list with workloads has only the columns that both kinds of rows can fill. */
function columnsFor(items) {
  if (!items.some((item) => item.account)) return CONFIG;
  const either = (ofWorkload, ofConfig) => (item) => (item.account ? ofWorkload : ofConfig)(item);
  return {
    Name: either(WORKLOAD.Name, CONFIG.Config),
    State: either(WORKLOAD.State, CONFIG.Phase),
    Pods: either(WORKLOAD.Pods, CONFIG.Applied),
    Message: either(WORKLOAD.Message, CONFIG.Message),
  };
}

const OUTCOMES = {
  bad: "Failed",
  warn: "Failed",
  busy: "InProgress",
  good: "Ready",
  plain: "Ready",
};
const outcomeOf = (item) => (item.account ? OUTCOMES[toneOf(item)] : item.outcome);

function summary(items) {
  const having = (outcome) => items.filter((item) => outcomeOf(item) === outcome).length;
  const pods = (field) => number(items.reduce((sum, { pods }) => sum + (pods?.[field] ?? 0), 0));
  const stat = (label, outcome, tone) =>
    html`<${Stat} label=${label} tone=${having(outcome) ? tone : ""}>${having(outcome)}<//>`;
  const workloads = items.filter((item) => item.account);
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
  if (!item.account) return { Failed: 1, InProgress: 3, Ready: 4 }[item.outcome];
  const tone = toneOf(item);
  if (tone === "bad" && (item.account.state === "Failing" || lacksPods(item.account))) return 0;
  return { bad: 1, warn: 2, busy: 3, good: 4, plain: 4 }[tone];
}

const keywords = (item) => (item.account ? `${item.workload.name} ${stateOf(item)}` : item.phase);

export const Configs = () => html`
  <${ListPage}
    kind="configs"
    lead="Workloads and configs that need a person come first."
    ...${{ columnsFor, summary, order, keywords }}
  />
`;
