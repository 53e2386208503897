// The list of configs.

import { Bar, ListPage, Phase, Stat, html, number, sentence } from "../ui.js";

const columns = {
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

function summary(configs) {
  const having = (outcome) => configs.filter((config) => config.outcome === outcome).length;
  const pods = (field) => number(configs.reduce((sum, { pods }) => sum + (pods?.[field] ?? 0), 0));
  const stat = (label, outcome, tone) =>
    html`<${Stat} label=${label} tone=${having(outcome) ? tone : ""}>${having(outcome)}<//>`;
  return html`
    <dl class="stats">
      ${stat("Need attention", "Failed", "bad")}
      ${stat("In progress", "InProgress", "busy")}
      ${stat("Ready", "Ready", "good")}
      <${Stat} label="Pods applied">
        ${pods("applied")}
        <span> / ${pods("desired")}</span>
      <//>
    </dl>
  `;
}

const order = ({ outcome }) => ["Failed", "InProgress", "Ready"].indexOf(outcome);

export const Configs = () => html`
  <${ListPage}
    kind="configs"
    lead="What is published, and how many pods have it."
    ...${{ columns, summary, order }}
  />
`;
