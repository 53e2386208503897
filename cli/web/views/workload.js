// The page of a protected workload. It prints the operator's account (crds/src/account.rs), and
// only chooses the colours.

import {
  Ago,
  Badge,
  Bar,
  Card,
  Problems,
  Table,
  count,
  duration,
  html,
  secondsUntil,
  sentence,
  useClock,
} from "../ui.js";
import { Buttons, WORKLOAD_ACTIONS, useConfirmation } from "./actions.js";
import { Evidence } from "./evidence.js";

const TONES = {
  Stable: "good",
  Waiting: "busy",
  Trying: "busy",
  RollingOut: "busy",
  Halted: "bad",
  TakenBack: "bad",
  Failing: "bad",
};
const OUTCOMES = {
  First: "Protection began",
  Waiting: "Waiting",
  Trying: "Being tried",
  Passed: "Passed",
  Untried: "Not tried",
  Promoted: "Let through",
  Reverted: "Rolled back the failed change",
  Replaced: "Replaced during its trial",
  Halted: "Halted",
  TakenBack: "Taken back",
  Held: "Held",
  Failed: "Failed",
};
const FAILURES = ["Halted", "TakenBack", "Failed"];
/** The most dots that stand for one group of pods. */
const MAX_DOTS = 48;
export const AWAITS_COMMAND = "the operator has not answered the last command yet";

const podCount = (groups) => groups.reduce((sum, group) => sum + group.count, 0);
export const readyPods = ({ pods = [] }) => podCount(pods.filter((group) => group.ready));
export const lacksPods = (account) => readyPods(account) < account.desired;

/** Green is only for a workload that has all its pods, and of which nothing else is reported. */
export function toneOf({ account, outcome, awaitsCommand }) {
  const tone = TONES[account.state] ?? "warn";
  if (awaitsCommand && account.state !== "Unknown") return "busy";
  if (tone === "bad") return tone;
  if (account.next || outcome === "Failed") return "warn";
  if (tone !== "good") return tone;
  if (lacksPods(account)) return "warn";
  if (outcome !== "Ready") return "busy";
  return account.desired ? "good" : "plain";
}

export function stateOf({ account: { state, summary }, awaitsCommand }) {
  if (state === "Unknown") return "state unknown";
  return awaitsCommand ? "command sent" : summary;
}

export const State = ({ status }) =>
  html`<span class="badge phase ${toneOf(status)}">${capitalized(stateOf(status))}</span>`;

const capitalized = (words) => words.replace(/^./, (letter) => letter.toUpperCase());

/** Names the fields and the sources of a change. */
export function subjectOf({ fields = [], sources = [] } = {}) {
  const source = ({ name, keys }) => (keys ? `${name} (${keys.join(", ")})` : name);
  return [...fields, ...sources.map(source)].join(", ");
}

export function Workload({ path, namespace, data, problems }) {
  const { status, changes = [] } = data;
  const { workload, account, revertedChange } = status;
  const title = `${namespace}/${workload.name}`;
  const { confirm, dialog } = useConfirmation(path, title, WORKLOAD_ACTIONS);
  const isKnown = account.state !== "Unknown";
  const causes = isKnown ? [account.cause, revertedChange?.cause] : [status.message];
  // A change keeps only the beginning of a long cause.
  const isTold = (text) => causes.some((cause) => cause?.includes(text.replace(/(…|\.{3})$/, "")));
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
    <section class="card account stack ${toneOf(status)}" aria-label="Account">
      ${isKnown ? html`<${Account} ...${status} />` : html`<p>${sentence(status.message)}</p>`}
    </section>
    ${isKnown && html`<${Details} path=${path} status=${status} isTold=${isTold} />`}
    <${Changes} changes=${changes} isTold=${isTold} />
    <${LiveSources} sources=${status.liveSources} />
    ${dialog}
  `;
}

function Account({ account, awaitsCommand, revertedChange, warnings }) {
  const { serving, since, summary, change, cause, next, judged, bake, retryAt, notes } = account;
  const paragraph = (text) => html`<p>${sentence(text)}</p>`;
  const ofReturn = revertedChange && {
    "Failed change": html`<${Change} change=${revertedChange} />`,
    "Why it failed": revertedChange.cause && paragraph(revertedChange.cause),
    "Rolled back": html`<${Origin} ...${change} />`,
  };
  const verdict = {
    ...(ofReturn ?? { Change: subjectOf(change) && html`<${Change} change=${change} />` }),
    Cause: cause && paragraph(cause),
  };
  const outlook = {
    Next: next && paragraph(next),
    "Next try": retryAt && html`<${Retry} time=${retryAt} />`,
    "Bake time": bake && html`<${Bake} ...${bake} />`,
    Checks: judged && paragraph(judged),
  };
  const facts = {
    ...(awaitsCommand
      ? { "Before it": capitalized(summary), ...verdict }
      : { ...verdict, ...outlook }),
    Notes: notes?.map(paragraph),
    Warnings: warnings?.map(paragraph),
  };
  const fact = ([label, content]) => html`
    <div key=${label}>
      <dt>${label}</dt>
      <dd>${content}</dd>
    </div>
  `;
  const shown = Object.entries(facts).filter(([, content]) => content);
  return html`
    <div class="title">
      <h2>${sentence(awaitsCommand ? AWAITS_COMMAND : serving)}</h2>
      ${!awaitsCommand && html`<small>${"This state began "}<${Ago} time=${since} /></small>`}
    </div>
    ${shown.length > 0 && html`<dl class="facts">${shown.map(fact)}</dl>`}
  `;
}

const Change = ({ change }) => html`
  <strong>${subjectOf(change)}</strong>
  <span class="muted">${" · "}<${Origin} ...${change} /></span>
`;

const Origin = ({ by, time }) => html`<${Ago} time=${time} />${by && `, by ${by}`}`;

function Retry({ time }) {
  const left = useClock(() => secondsUntil(time));
  return html`<span role="timer">${left ? `By itself, in ${duration(left)}` : "Now"}</span>`;
}

function Bake({ seconds, endsAt }) {
  const left = useClock(() => (endsAt ? Math.min(seconds, secondsUntil(endsAt)) : seconds));
  const running = left ? `${duration(left)} of ${duration(seconds)} left` : "The time is over";
  return html`
    <div class="meter busy">
      <${Bar} parts=${{ busy: seconds - left }} total=${seconds} />
      <span role="timer">
        ${endsAt ? running : `${duration(seconds)}, which starts when a new pod is well`}
      </span>
    </div>
  `;
}

function Details({ path, status, isTold }) {
  const { account, revertedChange, gates } = status;
  const change = revertedChange ?? account.change;
  const evidence = html`
    <${Evidence}
      key="${change?.time} ${subjectOf(change)}"
      path="${path}/evidence"
      version=${JSON.stringify(account)}
      hasFailed=${FAILURES.includes(change?.outcome)}
      title=${revertedChange ? "The difference of the failed change" : "The difference"}
    />
  `;
  return html`
    <${Pods} status=${status} />
    ${change && evidence}
    <${Gates} gates=${gates} isTold=${isTold} />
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

function Group({ state, ready, count: amount, names, looks }) {
  const dot = () => html`<i class="dot ${ready ? looks.ready : looks.unready}" />`;
  const unnamed = amount - names.length;
  return html`
    <li>
      <p><strong>${count(amount, "pod")}:</strong> ${state}</p>
      <div class="dots">${Array.from({ length: Math.min(amount, MAX_DOTS) }, dot)}</div>
      <small>${names.join(", ")}${unnamed > 0 && ` and ${unnamed} more`}</small>
    </li>
  `;
}

const TableCard = ({ title, columns, rows }) =>
  rows.length > 0 &&
  html`<${Card} title=${title}><${Table} label=${title} columns=${columns} rows=${rows} /><//>`;

const reason = (text, isTold) =>
  text && !isTold(text) && html`<small class="message">${sentence(text)}</small>`;

function Gates({ gates = [], isTold }) {
  const result = ({ failures, inconclusive }) => {
    if (inconclusive) return html`<${Badge}>Inconclusive<//>`;
    return failures ? html`<${Badge} tone="bad">Failed<//>` : html`<${Badge}>Passed<//>`;
  };
  const columns = {
    Gate: (gate) => gate.name,
    "Last result": (gate) => [result(gate), reason(gate.inconclusive ?? gate.message, isTold)],
    Value: (gate) => html`<p class="message">${gate.value}</p>`,
    Checked: (gate) => html`<${Ago} time=${gate.checkedAt} />`,
  };
  return html`<${TableCard} title="Gates" columns=${columns} rows=${gates} />`;
}

function Changes({ changes, isTold }) {
  const tone = (outcome) => (FAILURES.includes(outcome) ? "bad" : "plain");
  const badge = (outcome) => html`<${Badge} tone=${tone(outcome)}>${OUTCOMES[outcome]}<//>`;
  const columns = {
    When: (change) => html`<${Ago} time=${change.time} />`,
    Outcome: ({ earlierOutcomes = [], outcome, cause }) => html`
      <span class="row">
        ${earlierOutcomes.map((earlier) => [badge(earlier), html`<small>then</small>`])}
        ${badge(outcome)}
      </span>
      ${reason(cause, isTold)}
    `,
    What: (change) => html`<p class="message">${subjectOf(change)}</p>`,
    By: (change) => change.by,
  };
  return html`<${TableCard} title="History" columns=${columns} rows=${changes} />`;
}

function LiveSources({ sources = {} }) {
  const columns = {
    Source: ([source]) => source,
    Reason: ([, why]) => html`<p class="muted message">${sentence(why)}</p>`,
  };
  const rows = Object.entries(sources);
  return html`<${TableCard} title="Unprotected sources" columns=${columns} rows=${rows} />`;
}
