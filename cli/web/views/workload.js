// The page of a protected workload.

import { Ago, Badge, Card, Problems, TableCard, count, html, sentence } from "../ui.js";
import {
  Account,
  ChangeEvidence,
  Changes,
  State,
  TONES,
  isKnown,
  subjectOf,
  toneOf,
  untoldReason,
} from "./account.js";
import { Buttons, WORKLOAD_ACTIONS, useConfirmation } from "./actions.js";
import { Values } from "./values.js";

/** The most dots that stand for one group of pods. */
const MAX_DOTS = 48;

export function Workload({ path, namespace, tab, data, problems }) {
  const { status, changes } = data;
  const { workload } = status;
  const title = `${namespace}/${workload.name}`;
  const { confirm, dialog } = useConfirmation(path, title, status, WORKLOAD_ACTIONS);
  if (tab === "values") {
    return html`
      <header class="title">
        <h1><a href="#/${path}">${`${workload.kind} ${title}`}</a></h1>
      </header>
      <${Values} ...${data} path=${path} />
    `;
  }
  return html`
    <header class="title">
      <div class="row">
        <h1>
          <span>${`${workload.kind} ${namespace} / `}</span>
          ${workload.name}
        </h1>
        <span role="status"><${State} status=${status} /></span>
      </div>
      <${Buttons} ...${data} actions=${WORKLOAD_ACTIONS} confirm=${confirm} />
    </header>
    <${Problems} problems=${problems} />
    <${Account} status=${status} />
    ${isKnown(status) && html`<${Pods} status=${status} />`}
    <${ChangeEvidence} path=${path} status=${status} />
    ${isKnown(status) && html`<${Gates} status=${status} />`}
    <${Changes} changes=${changes} status=${status} />
    <${LiveSources} sources=${status.liveSources} />
    <p><a href="#/${path}/values">The values in its ConfigMaps</a></p>
    ${dialog}
  `;
}

function Pods({ status }) {
  const { state, change, pods = [] } = status.account;
  if (!pods.length) return null;
  const having = (version) => pods.filter((group) => group.version === version);
  const isAboutChange = subjectOf(change) && !["Stable", "SecretsDiffer"].includes(state);
  const sides =
    isAboutChange || (having("Old").length && having("New").length)
      ? { "Old pods": having("Old"), "New pods": having("New") }
      : { Pods: pods };
  // Ready pods may be failing their requests.
  const looks = {
    ready: toneOf(status) === "good" ? "well" : "ready",
    unready: TONES[state] === "bad" ? "unhealthy" : "unready",
  };
  const side = ([title, groups]) => html`
    <${Card} key=${title} title=${title}>
      <ul class="body stack">
        ${groups.map((group) => html`<${Group} ...${group} looks=${looks} />`)}
        ${!groups.length && html`<li class="muted">None</li>`}
      </ul>
    <//>
  `;
  return html`<div class="sides">${Object.entries(sides).map(side)}</div>`;
}

function Group({ state, ready, count: amount, names = [], looks }) {
  const dot = () => html`<i class="dot ${ready ? looks.ready : looks.unready}" />`;
  const unnamed = names.length && amount - names.length;
  return html`
    <li>
      <p><strong>${count(amount, "pod")}:</strong> ${state}</p>
      <div class="dots">${Array.from({ length: Math.min(amount, MAX_DOTS) }, dot)}</div>
      <small>${names.join(", ")}${unnamed > 0 && ` and ${unnamed} more`}</small>
    </li>
  `;
}

function Gates({ status }) {
  const result = ({ failures, inconclusive }) => {
    if (inconclusive) return html`<${Badge}>Inconclusive<//>`;
    return failures ? html`<${Badge} tone="bad">Failed<//>` : html`<${Badge}>Passed<//>`;
  };
  const columns = {
    Gate: (gate) => gate.name,
    "Last result": (gate) => [
      result(gate),
      untoldReason(gate.inconclusive ?? gate.message, status),
    ],
    Value: (gate) => html`<p class="message">${gate.value}</p>`,
    Checked: (gate) => html`<${Ago} time=${gate.checkedAt} />`,
  };
  return html`<${TableCard} title="Gates" columns=${columns} rows=${status.gates} />`;
}

function LiveSources({ sources = {} }) {
  const columns = {
    Source: ([source]) => source,
    Reason: ([, why]) => html`<p class="muted message">${sentence(why)}</p>`,
  };
  const rows = Object.entries(sources);
  return html`<${TableCard} title="Unprotected sources" columns=${columns} rows=${rows} />`;
}
