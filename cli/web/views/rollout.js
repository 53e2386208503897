// The first tab of a config: its account, steps, gates and pods.

import {
  Ago,
  Badge,
  Bar,
  Card,
  Icon,
  TableCard,
  count,
  duration,
  html,
  secondsSince,
  sentence,
  useClock,
} from "../ui.js";
import { Account, ChangeEvidence, Changes } from "./account.js";
import { PodMap } from "./pods.js";

export function Rollout({ path, status, rollout, pods, history, changes }) {
  const gates = rollout.gates.map((gate) => ({
    ...gate,
    check: status.gates?.find(({ name }) => name === gate.name),
  }));
  const table = (title, columns, rows) => html`<${TableCard} ...${{ title, columns, rows }} />`;
  return html`
    <${Account} status=${status} />
    <${Steps} rollout=${rollout} history=${history} status=${status} />
    <${ChangeEvidence} path=${path} status=${status} />
    <${PodMap} pods=${pods} />
    ${table("Gates", GATES, gates)}
    ${table("Outputs", OUTPUTS, status.outputs)}
    ${table("Restarts", RESTARTS, status.restarts)}
    ${table("Live sources", LIVE_SOURCES, Object.entries(status.liveSources ?? {}))}
    <${Changes} changes=${changes} status=${status} />
    ${table("Conditions", CONDITIONS, conditionsOf(status))}
  `;
}

/** An account says all that these conditions do. */
const SUMMARIES = ["Ready", "Reconciling", "Stalled", "SourcesPublished"];

const conditionsOf = ({ account, conditions }) =>
  conditions.filter(({ type }) => !account || !SUMMARIES.includes(type));

function canaryStage({ pause, pods, among, bakeTime }) {
  if (pause) return { title: "Pause", note: "until a person resumes", pause };
  if (among.length) return { title: `${pods ?? "All"} of ${among.join(", ")}`, bakeTime };
  return {
    title: typeof pods === "number" ? count(pods, "pod") : `${pods ?? "100%"} of pods`,
    bakeTime,
  };
}

/** The number of the stage in which the last change was rolled back, and its number of steps. */
function failedStage({ phase, rolledBack, history }, { strategy, steps }) {
  if (phase !== "RolledBack" || !rolledBack) return [0, 0];
  const [, step, count] = rolledBack.reason.match(/^step (\d+) of (\d+)/) ?? [];
  const before = strategy === "Quorum" ? 1 : steps.length;
  const wasPublished = history.some(({ revision }) => revision === rolledBack.revision);
  return [wasPublished ? before + 1 : Number(step ?? 0) || +(strategy === "Quorum"), Number(count)];
}

function Steps({ rollout, history, status: { candidate, phase, rolledBack } }) {
  const [failed, failedSteps] = failedStage({ phase, rolledBack, history }, rollout);
  const hasLastStep = (candidate?.steps ?? failedSteps) > rollout.steps.length;
  const vote = { title: "Vote", note: `quorum: ${rollout.quorum}`, needed: rollout.votesNeeded };
  const stages = [
    ...(rollout.strategy === "Quorum" ? [vote] : rollout.steps.map(canaryStage)),
    ...(hasLastStep ? [{ title: "Other workloads", note: "1 pod of each" }] : []),
    {
      title: "Publish",
      note: "to all pods",
      mark: html`<${Icon} name="flag" />`,
      bakeTime: rollout.bakeTime,
    },
  ];
  const current = rollout.bakingSince ? stages.length : candidate ? (candidate.step ?? 1) : 0;
  if (stages.length === 1 && !current && !failed) return null;
  const isHeld = ["Paused", "Suspended"].includes(phase);
  const since = rollout.bakingSince ?? (!isHeld && candidate?.bakingSince);
  const progress = ({ bakeTime, pause, needed }) => {
    if (rollout.bakingSince && rollout.isRestarting) return html`<b>Workloads restart first</b>`;
    if (since && bakeTime) return html`<${Bake} since=${since} seconds=${bakeTime} />`;
    if (pause || !candidate) return null;
    const { accepted, rejected, total } = candidate;
    return html`
      <${Bar} parts=${{ busy: accepted, bad: rejected }} total=${total} />
      <b>${accepted} of ${total} accepted${needed && `, ${needed} needed`}</b>
    `;
  };
  const step = (stage, index) => {
    const [isDone, isCurrent] = [index + 1 < (current || failed), index + 1 === current];
    const hasFailed = index + 1 === failed;
    const waits = !isCurrent ? "plain" : isHeld ? "warn" : "busy";
    const tone = isDone ? "good" : hasFailed ? "bad" : waits;
    const notes = [stage.note, stage.bakeTime && `bake ${duration(stage.bakeTime)}`];
    return html`
      <li class=${tone} aria-current=${isCurrent && "step"}>
        <span class="mark">
          ${
            isDone
              ? html`
                  <${Icon} name="check" />
                  <span class="unseen">Done</span>
                `
              : (stage.mark ?? index + 1)
          }
        </span>
        <div>
          <strong>${stage.title}</strong>
          <small>${notes.filter(Boolean).join(" · ")}</small>
          ${isCurrent && progress(stage)}${hasFailed && html`<b>Failed here</b>`}
        </div>
      </li>
    `;
  };
  const aside = !current && html`<p class="muted">No rollout is in progress</p>`;
  return html`
    <${Card} title="${rollout.strategy} rollout" aside=${aside}>
      <ol class="body steps">
        ${stages.map(step)}
      </ol>
    <//>
  `;
}

function Bake({ since, seconds }) {
  const passed = useClock(() => Math.min(seconds, Math.floor(secondsSince(since))));
  const text = passed < seconds ? `${duration(seconds - passed)} left to bake` : "Baked";
  return html`
    <${Bar} parts=${{ busy: passed }} total=${seconds} />
    <b role="timer">${text}</b>
  `;
}

/** Draws a value on a scale, on which the allowed range is green. */
function Gauge({ value, min, max }) {
  const points = [0, value, min ?? value, max ?? value];
  const low = Math.min(...points);
  const span = (Math.max(...points) - low) * 1.2 || 1;
  const at = (point) => (100 * (point - low)) / span;
  const range = { left: `${at(min ?? low)}%`, right: `${100 - at(max ?? low + span)}%` };
  return html`
    <span class="gauge">
      <i style=${range} />
      <b style=${{ left: `${at(value)}%` }} />
    </span>
  `;
}

const GATES = {
  Gate: ({ name, query, podsReady }) => html`
    ${name}
    <small class="message">
      ${query ? html`<code>${query}</code>` : podsReady ? "pods are ready" : "answers as expected"}
    </small>
  `,
  Result: ({ check, podsReady, failureLimit }) => {
    if (!check)
      return html`<${Badge}>${podsReady ? "After each bake time" : "Not checked yet"}<//>`;
    if (check.inconclusive)
      return html`<${Badge}>Inconclusive<//><small class="message">${check.inconclusive}</small>`;
    if (!check.failures) return html`<${Badge} tone="good">Passed<//>`;
    const text = `${check.message} (${check.failures} in a row, ${failureLimit} allowed)`;
    return html`
      <${Badge} tone="bad">Failed<//>
      <small class="message">${text}</small>
    `;
  },
  Value: ({ check, query }) =>
    check?.value
      ? html`<b>${check.value}</b>`
      : query && check && html`<span class="muted">not reported</span>`,
  Bounds: ({ check, ...gate }) => {
    // A result stands beside the bounds that it was checked against.
    const { min, max } = check ?? gate;
    const value = Number(check?.value);
    const text = [min != null && `min ${min}`, max != null && `max ${max}`].filter(Boolean);
    return html`
      <span class="meter">
        ${Number.isFinite(value) && html`<${Gauge} ...${{ value, min, max }} />`}${text.join(", ")}
      </span>
    `;
  },
  Checked: ({ check }) => html`<${Ago} time=${check?.checkedAt} />`,
};

const message = (item) => html`<p class="muted message">${sentence(item.message)}</p>`;

const OUTPUTS = {
  Output: ({ kind, name }) => `${kind}/${name}`,
  Revision: (output) => output.revision,
  Message: message,
};

const RESTARTS = {
  Workload: ({ workload }) => `${workload.kind}/${workload.name}`,
  Revision: (restart) => restart.pinned,
  State: (restart) => restart.state,
  Message: message,
};

const LIVE_SOURCES = {
  Source: ([source]) => source,
  Reason: ([, reason]) => message({ message: reason }),
};

const CONDITIONS = {
  Condition: (condition) => condition.type,
  Status: (condition) => condition.status,
  Reason: (condition) => condition.reason,
  Message: message,
  Since: (condition) => html`<${Ago} time=${condition.lastTransitionTime} />`,
};
