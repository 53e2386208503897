// `history` beside `diff`.

import { useFetched } from "../api.js";
import { Ago, Badge, Card, Empty, Problems, html, parameter, shortHash, useFirst } from "../ui.js";
import "../vendor/diff.js";
import { useMemo } from "../vendor/hooks.js";
import { hasLines } from "./search.js";
import { WrittenChange } from "./values.js";

const MARKS = { candidate: "busy", current: "good", pinned: "warn", "rolled-back": "bad" };
const CHANGES = { added: "good", removed: "bad", changed: "busy" };
/** The page stands still while it compares two texts. */
const DIFF_MILLIS = 500;

export function History({
  path,
  status: { candidate },
  history,
  changes,
  offers,
  rights,
  confirm,
}) {
  const entries = candidate ? [{ ...candidate, marks: ["candidate"] }, ...history] : history;
  // The address keeps the two revisions, so that Back returns to them.
  const choose = (sides) => location.replace(`#/${path}/history?${new URLSearchParams(sides)}`);
  if (!entries.length) return html`<${Empty}>Nothing is published yet.<//>`;
  const kept = (side) =>
    entries.find(({ revision }) => `${revision}` === parameter(side))?.revision;
  const to = kept("to") ?? entries[0].revision;
  const from = kept("from") ?? entries.find(({ revision }) => revision < to)?.revision ?? to;
  const side = (revision) => (revision === candidate?.revision ? "candidate" : revision);
  // A revert names the revision to which the sources have returned, but has not made it.
  const isReturn = ({ from, outcome }) => !from && ["Reverted", "Untried"].includes(outcome);
  const changeOf = ({ revision }) =>
    changes?.findLast((change) => change.to?.revision === revision && !isReturn(change));
  const diff = `${path}/diff?from=${side(from)}&to=${side(to)}`;
  const change = changeOf({ revision: to });
  const details = rights.getHead
    ? html`<${Diff} key="${from} ${to}" path=${diff} />`
    : html`<${Keys} path=${path} change=${change} isLast=${change === changes?.[0]} />`;
  const item = (entry) => html`
    <li key=${entry.revision}>
      <button aria-pressed=${entry.revision === to} onClick=${() => choose({ to: entry.revision })}>
        <${Entry} ...${entry} change=${changeOf(entry)} />
      </button>
    </li>
  `;
  const option = ({ revision }) => html`<option value=${revision}>revision ${revision}</option>`;
  const offer = offers.find(({ request }) => request.to === to);
  const controls = html`
    <div class="row">
      <label class="row muted">
        Compared with
        <select
          value=${from}
          onChange=${(event) => choose({ to, from: event.target.value })}
        >
          ${entries.map(option)}
        </select>
      </label>
      ${
        offer &&
        html`<button class="danger" onClick=${() => confirm(offer)}>Roll back to ${to}</button>`
      }
    </div>
  `;
  return html`
    <div class="split">
      <${Card} title="Revisions">
        <ol class="items revisions">
          ${entries.map(item)}
        </ol>
      <//>
      <${Card} title="Revision ${to}" aside=${controls}>
        ${details}
      <//>
    </div>
  `;
}

function keysOf({ sources = [] } = {}) {
  const shown = sources.filter(({ name }) => !name.startsWith("secret/"));
  return shown.flatMap(({ keys = [] }) => keys).join(", ");
}

const Entry = ({ revision, marks, hash, time, changedBy, restored, change }) => html`
  <span class="row">
    <strong>Revision ${revision}</strong>
    ${marks.map((mark) => html`<${Badge} tone=${MARKS[mark]}>${mark}<//>`)}
  </span>
  <small class="message">${keysOf(change)}</small>
  <small class="message">${change?.changeCause}</small>
  <small>${changedBy}</small>
  <small>${restored && `restores revision ${restored}`}</small>
  <small class="row">
    <code>${shortHash(hash)}</code>
    <${Ago} time=${time} />
  </small>
`;

/** What a user who may not read the files learns of a change. */
function Keys({ path, change, isLast }) {
  const { data } = useFetched(`${path}/change`, change?.time);
  const keys = keysOf(change);
  const text = `You may not read the files of a revision.${keys && ` This one has changed ${keys}.`}`;
  return html`
    <div class="body stack">
      ${isLast && data?.keys ? html`<${WrittenChange} ...${data} />` : html`<${Empty}>${text}<//>`}
    </div>
  `;
}

function Diff({ path }) {
  const { data, error } = useFetched(path);
  const note = data ? data.same && "There are no differences." : !error && "Loading…";
  return html`
    <div class="body stack">
      <${Problems} problems=${[error]} />
      ${
        note ? html`<${Empty}>${note}<//>` : data?.files.map((file) => html`<${File} ...${file} />`)
      }
    </div>
  `;
}

/** Whether two values are different texts that are best compared by lines. */
export const differByLines = (texts) =>
  texts.every((text) => text !== undefined) && texts[0] !== texts[1] && texts.some(hasLines);

/** Compares two texts by lines, as the plugin does for files. */
export function TextDiff({ title, texts: [before, after] }) {
  const diff = useMemo(() => {
    const { createPatch, FILE_HEADERS_ONLY } = globalThis.Diff;
    const options = { context: 3, timeout: DIFF_MILLIS, headerOptions: FILE_HEADERS_ONLY };
    return createPatch("value", before, after, undefined, undefined, options);
  }, [before, after]);
  const note = !diff && "too many lines differ to show them";
  return html`<${File} path=${title} change="changed" diff=${diff} note=${note} />`;
}

export function File({ path, change, secret, hiddenChange, mode, binary, note, diff = "" }) {
  // The first two lines name the file.
  const [lines, more] = useFirst(diff.split("\n").slice(2, -1), 400);
  const notes = [
    secret && "values from a Secret are not shown",
    hiddenChange && "their lines have changed too",
    mode && `mode ${mode.join(" → ")}`,
    binary,
    note,
  ];
  const line = (text) =>
    html`<${{ "+": "ins", "-": "del", " ": "span" }[text[0]] ?? "small"}>${text}<//>`;
  return html`
    <div class="file">
      <div class="row">
        <h3><code>${path}</code></h3>
        <${Badge} tone=${CHANGES[change]}>${change}<//>
        <small>${notes.filter(Boolean).join(" · ")}</small>
      </div>
      ${diff && html`<pre>${lines.map(line)}</pre>`}${more}
    </div>
  `;
}
