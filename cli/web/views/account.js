// Prints the operator's account (crds/src/account.rs) of a config or a protected workload, and only
// chooses the colours.

import {
  Ago,
  Badge,
  Bar,
  TableCard,
  count,
  duration,
  html,
  secondsUntil,
  sentence,
  useClock,
} from "../ui.js";
import { Evidence } from "./evidence.js";

export const TONES = {
  Stable: "good",
  Waiting: "busy",
  Trying: "busy",
  RollingOut: "busy",
  Halted: "bad",
  TakenBack: "bad",
  Failing: "bad",
};
const OUTCOMES = {
  First: "Record began",
  Waiting: "Waiting",
  Trying: "Being tried",
  Passed: "Passed",
  Untried: "Not tried",
  Promoted: "Let through",
  Reverted: "Reverted the failed change",
  Replaced: "Replaced during its trial",
  Halted: "Halted",
  TakenBack: "Rolled back",
  Held: "Held",
  Failed: "Failed",
};
/** Without an account, the outcome of the conditions gives the state and its tone. */
const PLAIN_STATES = {
  Ready: { words: "ready", tone: "good" },
  InProgress: { words: "in progress", tone: "busy" },
  Failed: { words: "failed", tone: "bad" },
};
const FAILURES = ["Halted", "TakenBack", "Failed"];
export const AWAITS_COMMAND = "the operator has not answered the last command yet";

const podCount = (groups) => groups.reduce((sum, group) => sum + group.count, 0);
export const readyPods = ({ pods = [] }) => podCount(pods.filter((group) => group.ready));
export const lacksPods = (account) => readyPods(account) < account.desired;

export const isKnown = ({ account }) => Boolean(account) && account.state !== "Unknown";

const UNFINISHED = ["Waiting", "Trying", "RollingOut", "Halted", "Failing"];

/** Whether the values of a workload include a change that its old pods lack. */
export function hasTwoVersions({ workload, account, revision }) {
  if (!workload || !account?.change || !UNFINISHED.includes(account.state)) return false;
  const { state, change, pods = [] } = account;
  const hasOldPods = state === "Halted" || pods.some(({ version }) => version === "Old");
  return hasOldPods && (change.fields?.length > 0 || change.to?.revision === revision);
}

/** Names the version that such values belong to. */
export const newVersionOf = ({ account }) =>
  account.state === "Halted"
    ? { name: "halted release", tone: "bad" }
    : { name: "new version", tone: "busy" };

/** Green means that no pod is missing, and that nothing else is reported. */
export function toneOf({ account, workload, outcome, awaitsCommand }) {
  if (!account) return PLAIN_STATES[outcome].tone;
  const tone = TONES[account.state] ?? "warn";
  if (awaitsCommand && account.state !== "Unknown") return "busy";
  if (tone === "bad") return tone;
  if (account.next || outcome === "Failed") return "warn";
  if (tone !== "good") return tone;
  if (lacksPods(account)) return "warn";
  if (outcome !== "Ready") return "busy";
  // A config needs no pods: it may only write outputs, or be a layer of others.
  return account.desired || !workload ? "good" : "plain";
}

export function stateOf({ account, outcome, awaitsCommand }) {
  if (!account) return PLAIN_STATES[outcome].words;
  if (account.state === "Unknown") return "state unknown";
  return awaitsCommand ? "command sent" : account.summary;
}

/** The message of the condition, which stands in for an account. */
export const conditionOf = ({ ready, unmet, message = "the operator has reported nothing yet" }) =>
  ready === "True" && unmet ? unmet.join("; ") : message;

export const State = ({ status }) =>
  html`<span class="badge phase ${toneOf(status)}">${capitalized(stateOf(status))}</span>`;

/** Marks a shared config whose published change a dependent config has rejected. */
export function Rejections({ status }) {
  const rejected = status.account?.users?.rejected;
  return (
    rejected > 0 &&
    html`<${Badge} tone="bad">Rejected by ${count(rejected, "dependent config")}<//>`
  );
}

const capitalized = (words) => words.replace(/^./, (letter) => letter.toUpperCase());

function sourceOf({ name, layer, keys = [] }) {
  const listed = keys.join(", ");
  if (!layer) return listed ? `${name} (${listed})` : name;
  return `${listed && `${listed} in `}layer ${layer} (${name})`;
}

/** Names the fields and the sources of a change. */
export const subjectOf = ({ fields = [], sources = [] } = {}) =>
  [...fields, ...sources.map(sourceOf)].join(", ");

export const Account = ({ status }) => html`
  <section class="card account stack ${toneOf(status)}" aria-label="Status">
    ${isKnown(status) ? html`<${Facts} ...${status} />` : paragraph(conditionOf(status))}
  </section>
`;

const paragraph = (text) => html`<p>${sentence(text)}</p>`;

function Facts({ namespace, account, awaitsCommand, revertedChange, warnings }) {
  const { serving, since, summary, change, cause, next, judged, notes } = account;
  const { progress, bake, retryAt, pin, configs, users } = account;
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
    Progress: progress && paragraph(progress),
    Pin: pin && !cause?.includes("pinned") && html`<${Pin} ...${pin} />`,
    Next: next && paragraph(next),
    "Next try": retryAt && html`<${Retry} time=${retryAt} />`,
    "Bake time": bake && html`<${Bake} ...${bake} />`,
    Checks: judged && paragraph(judged),
  };
  const facts = {
    ...(awaitsCommand
      ? { "Before it": capitalized(summary), ...verdict }
      : { ...verdict, ...outlook }),
    "Dependent configs": users && html`<${Users} ...${users} />`,
    Configs: configs?.map((config) => html`<${ReadConfig} namespace=${namespace} ...${config} />`),
    Notes: notes?.map(paragraph),
    Warnings: warnings?.map(paragraph),
  };
  const fact = ([label, content]) => html`
    <div key=${label}>
      <dt>${label}</dt>
      <dd>${content}</dd>
    </div>
  `;
  const shown = Object.entries(facts).filter(([, content]) => content && content.length !== 0);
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

const Pin = ({ revision, holdsChange }) =>
  `Revision ${revision}${holdsChange ? ", which keeps a later change from the pods" : ""}`;

/** A config that the sidecars of a workload read. */
const ReadConfig = ({ namespace, name, message }) => html`
  <p><a href="#/configs/${namespace}/${name}">${name}</a>${" · "}${sentence(message)}</p>
`;

const USER_STATES = {
  Rejected: "Rejected the published files",
  Waiting: "Waiting",
  Updated: "Up to date",
  Unreached: "Without configRef.file, and beyond the reach of a rollback",
};

/** The configs that depend on this one, beginning with those that have rejected its files. */
function Users({ names, ...counts }) {
  const link = ({ namespace, name }, index) =>
    html`${index > 0 && ", "}<a href="#/configs/${namespace}/${name}">${namespace}/${name}</a>`;
  return Object.entries(USER_STATES).map(([state, label]) => {
    const count = counts[state.toLowerCase()];
    const named = names.filter((user) => user.state === state);
    const more = count > named.length && ` and ${count - named.length} more`;
    return (
      count > 0 && html`<p key=${state}>${`${label}: ${count} · `}${named.map(link)}${more}</p>`
    );
  });
}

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
        ${endsAt ? running : `${duration(seconds)}, which starts when a new pod is healthy`}
      </span>
    </div>
  `;
}

/** The path of the evidence for the account's change. After a return, there is none for it. */
export const evidencePath = (path, { revertedChange }) => !revertedChange && `${path}/evidence`;

export function ChangeEvidence({ path, status }) {
  if (!isKnown(status)) return null;
  const { account, revertedChange } = status;
  const change = revertedChange ?? account.change;
  if (!change) return null;
  const isRefused = change.witness?.refusedBy === "Check";
  return html`
    <${Evidence}
      key="${change.time} ${subjectOf(change)}"
      path="${path}/evidence"
      version=${JSON.stringify(account)}
      hasFailed=${FAILURES.includes(change.outcome)}
      logTitle=${isRefused ? "The output of the check" : "The end of the log"}
      title=${revertedChange ? "The difference of the failed change" : "The difference"}
    />
  `;
}

/** Shows a reason, unless the account above it has told it. */
export function untoldReason(text, status) {
  if (!text) return null;
  const { account, revertedChange, message } = status;
  const causes = isKnown(status) ? [account.cause, revertedChange?.cause] : [message];
  // A change keeps only the beginning of a long cause.
  const isTold = causes.some((cause) => cause?.includes(text.replace(/(…|\.{3})$/, "")));
  return !isTold && html`<small class="message">${sentence(text)}</small>`;
}

export function Changes({ changes, status }) {
  const tone = (outcome) => (FAILURES.includes(outcome) ? "bad" : "plain");
  const badge = (outcome) => html`<${Badge} tone=${tone(outcome)}>${OUTCOMES[outcome]}<//>`;
  const columns = {
    When: (change) => html`<${Ago} time=${change.time} />`,
    Outcome: ({ earlierOutcomes = [], outcome, cause }) => html`
      <span class="row">
        ${earlierOutcomes.map((earlier) => [badge(earlier), html`<small>then</small>`])}
        ${badge(outcome)}
      </span>
      ${untoldReason(cause, status)}
    `,
    What: (change) => html`
      <p class="message">${subjectOf(change)}</p>
      ${change.changeCause && html`<small class="message">${change.changeCause}</small>`}
    `,
    By: (change) => change.by,
  };
  return html`<${TableCard} title="Changes" columns=${columns} rows=${changes} />`;
}
