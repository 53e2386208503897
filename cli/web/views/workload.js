// The page of a protected workload.

import { useFetched } from "../api.js";
import { Ago, Badge, Card, Notice, Problems, TableCard, count, html, sentence } from "../ui.js";
import { useEffect } from "../vendor/hooks.js";
import {
  Account,
  ChangeEvidence,
  Changes,
  State,
  TONES,
  evidencePath,
  hasTwoVersions,
  isKnown,
  newVersionOf,
  subjectOf,
  toneOf,
  untoldReason,
} from "./account.js";
import { Buttons, WORKLOAD_ACTIONS, useConfirmation } from "./actions.js";
import { Field, fieldsOf } from "./evidence.js";
import { File } from "./history.js";
import { Value, textOf } from "./search.js";
import { Values } from "./values.js";

/** The most dots that stand for one group of pods. */
const MAX_DOTS = 48;
/** The account has all that this page shows of pods. */
const UNNEEDED = /^you may not list (ConfigReplicas|Pods)$/;
/** What the plugin gives as the value of a field that is not set. */
const UNSET = "(none)";

export function Workload({ path, namespace, tab, data, problems }) {
  const { status, changes } = data;
  const { workload } = status;
  const title = `${namespace}/${workload.name}`;
  const { confirm, dialog } = useConfirmation(path, title, status, WORKLOAD_ACTIONS);
  useEffect(() => {
    document.title = `${workload.name} · Quorate`;
  }, [workload.name]);
  if (tab === "values") {
    return html`
      <header class="title">
        <div class="row">
          <h1><a href="#/${path}">${`${workload.kind} ${title}`}</a></h1>
          <span role="status"><${State} status=${status} /></span>
        </div>
      </header>
      <${hasTwoVersions(status) ? TwoVersions : Values} ...${data} path=${path} />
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
    <${Problems} problems=${problems.filter((text) => !UNNEEDED.test(text))} />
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

/** The values that a new pod gets, and what the old pods have instead. */
function TwoVersions({ path, status, generation }) {
  const { change, serving } = status.account;
  const { data, error } = useFetched(evidencePath(path, status), JSON.stringify(change));
  const { name, tone } = newVersionOf(status);
  const fields = data || error ? fieldsOf(change, data) : [];
  const difference = [
    ...fields.map((field) => html`<${Field} ...${field} />`),
    ...(data?.files ?? []).map((file) => html`<${File} ...${file} />`),
  ];
  const card = html`
    <${Card} title="From the old pods (-) to the ${name} (+)">
      <div class="body stack">${difference}</div>
    <//>
  `;
  function cell(row) {
    const before = oldVariable(row, fields);
    const isChanged = before !== undefined || isChangedKey(row, change);
    const old = html`
      <div><${Value} value=${JSON.stringify(before)} /> <${Badge}>old pods<//></div>
    `;
    return html`
      ${before !== undefined && before !== UNSET && old}
      <div><${Value} ...${row} />${isChanged && html` <${Badge} tone=${tone}>${name}<//>`}</div>
    `;
  }
  const notes = (data?.notes ?? []).filter((note) => note.startsWith("the difference"));
  const copied = { title: `Values of the ${name}`, cell };
  return html`
    <${Notice} tone=${tone}>
      <strong>${sentence(serving)}.</strong>
      <p>The old pods lack this change: ${subjectOf(change)}.</p>
    <//>
    <${Problems} problems=${[error, ...notes]} />
    ${difference.length > 0 && card}
    <${Values} ...${{ path, status, generation, copied }} />
  `;
}

/** The earlier value of a variable of the pod template, if the change has set this row's value. */
function oldVariable({ key, value }, fields) {
  const [, container, name] = key.match(/^\/(?:container\/([^/]+)\/)?([^/]+)$/) ?? [];
  const isOfRow = ({ field, values }) => {
    const [, variable, place] = field.match(/^variable (\S+)(?: in (\S+))?$/) ?? [];
    const isNamed = name && variable === name && (!container || place === container);
    return isNamed && values && values[1] === textOf(value);
  };
  return fields.find(isOfRow)?.values[0];
}

const isChangedKey = ({ key, origin }, { sources = [] }) =>
  sources.some(
    ({ name, keys = [] }) =>
      origin.endsWith(name.replace(/^configmap/, "")) && keys.includes(key.slice(1)),
  );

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
