// `explain` as a tree. Values from Secrets never leave the plugin.

import { useFollowed } from "../api.js";
import {
  Card,
  Empty,
  Filter,
  Icon,
  Problems,
  TableCard,
  html,
  matches,
  parameter,
  sentence,
  useFirst,
} from "../ui.js";
import { useLayoutEffect, useRef, useState } from "../vendor/hooks.js";
import { subjectOf } from "./account.js";
import { TextDiff, differByLines } from "./history.js";
import { Value, brief, textOf } from "./search.js";

const TONES = ["plain", "busy", "violet", "good", "warn"];
/** How many keys of one source a status names. */
const MAX_CHANGED_KEYS = 8;

/** `copied` may give the table of copied values another `title`, and another `cell` for a value. */
export function Values({ path, status, generation, copied }) {
  const version = [
    generation,
    status.revision,
    status.candidate?.revision,
    status.phase,
    status.account?.change?.time,
  ].join();
  const { data, error } = useFollowed(`${path}/values`, version);
  // Without a revision, the note of published values only confirms that the pods have them. The
  // caller that names the version has warned already.
  const isConfirmation = data?.published && (!data.revision || copied);
  const unknown = (data?.unknown ?? []).map(unknownText);
  return html`
    <${Problems} problems=${[error ?? (!isConfirmation && data?.note), ...unknown]} />
    ${isConfirmation && html`<p class="muted">${sentence(data.note)}.</p>`}
    ${data && html`<${Explanation} ...${data} copied=${copied} workload=${status.workload} />`}
    ${!data && !error && html`<${Empty}>Loading…<//>`}
  `;
}

const unknownText = ({ source, at }) =>
  `you may not read ${source}${at ? `, which may supply or override values below ${at}` : ""}`;

/** Marks the key that a search has led to, and scrolls to it. */
function Name({ pointer, children }) {
  const mark = useRef();
  useLayoutEffect(() => mark.current?.scrollIntoView({ block: "center" }), []);
  return pointer === parameter("key") ? html`<mark ref=${mark}>${children}</mark>` : children;
}

/** Moves that key to the front if it would lie behind "Show more". */
function withHitAmong(size, rows = []) {
  const index = rows.findIndex(({ key }) => key === parameter("key"));
  return index < size ? rows : [rows[index], ...rows.toSpliced(index, 1)];
}

const keyCell = ({ key }) => html`<code class="message"><${Name} pointer=${key}>${key}<//></code>`;

const STAGES = { onTrial: "on trial", written: "written" };

/** The texts of many lines that differ from the published ones. */
function changedTexts(row) {
  const isRepeated = (stage) => stage === "written" && row.written?.value === row.onTrial?.value;
  return Object.entries(STAGES)
    .filter(([stage]) => !isRepeated(stage))
    .map(([stage, words]) => ({
      title: `${row.key}, ${words}`,
      texts: [row.published?.value, row[stage]?.value].map(textOf),
    }))
    .filter(({ texts }) => differByLines(texts));
}

function Differences({ rows }) {
  const stage = (name) => (row) =>
    row[name]?.value
      ? html`<div class="message"><${Value} value=${row[name].value} isFolded /></div>`
      : html`<em class="muted">${row[name] ? "not set" : "unknown"}</em>`;
  const columns = {
    Key: keyCell,
    Published: stage("published"),
    ...(rows?.some(({ onTrial }) => onTrial) && { "On trial": stage("onTrial") }),
    Written: stage("written"),
    "Written in": ({ origin }) => origin,
  };
  const diffs = rows.flatMap(changedTexts).map((value) => html`<${TextDiff} ...${value} />`);
  const lines = html`
    <${Card} title="Lines that are not published"><div class="body stack">${diffs}</div><//>
  `;
  return html`
    <${TableCard} title="Not published" columns=${columns} rows=${rows} />
    ${diffs.length > 0 && lines}
  `;
}

function Explanation({ copiedValues, differences, published, copied = {}, workload, ...layered }) {
  const {
    title = `${workload ? "Values" : "Values in copied files"}${published ? "" : ", as written"}`,
    cell = (row) => html`<${Value} ...${row} />`,
  } = copied;
  const hasLayers = !workload && (layered.layers.length > 0 || !copiedValues);
  const columns = {
    Key: keyCell,
    Value: (row) => html`<div class="message">${cell(row)}</div>`,
    Origin: ({ origin }) => origin,
  };
  return html`
    <${Differences} rows=${withHitAmong(50, differences)} />
    ${hasLayers && html`<${Layers} ...${layered} />`}
    ${workload && !copiedValues && html`<div class="card"><${Empty}>No values to show.<//></div>`}
    <${TableCard} title=${title} columns=${columns} rows=${withHitAmong(50, copiedValues)} />
  `;
}

/** The last change for a user who may not read the files: its keys with their new values. */
export function WrittenChange({ change, keys, unknown }) {
  const mayHaveMore = change.sources?.some(({ keys = [] }) => keys.length >= MAX_CHANGED_KEYS);
  const item = (row) => {
    const texts = [row.old, row.value].map(textOf);
    if (!differByLines(texts)) return inOneLine(row);
    return html`<li><${TextDiff} title=${row.key} texts=${texts} /></li>`;
  };
  const inOneLine = (row) => html`
    <li>
      <code>${row.key}: </code>
      ${row.old && html`<${Value} value=${row.old} />${" → "}`}
      ${row.origin && html`<${Value} ...${row} published />`}
      ${!row.origin && html`<em>${row.unknown ? "unknown" : "removed"}</em>`}
      <small>${row.origin && ` from ${row.origin}`}</small>
    </li>
  `;
  return html`
    <div class="preview" role="group" aria-label="The last change" tabindex="0">
      <div class="stack">
        <p>The last change: ${subjectOf(change)}</p>
        ${change.changeCause && html`<p class="muted">${change.changeCause}</p>`}
        <ul>${keys.map(item)}</ul>
        ${mayHaveMore && html`<p>More keys may have changed. The tab Values has all values.</p>`}
        <small>You may not read all files, so earlier values may be missing here.</small>
        ${unknown.map((part) => html`<small>${sentence(unknownText(part))}.</small>`)}
      </div>
    </div>
  `;
}

function Layers({ keys, layers, revision }) {
  const [filter, setFilter] = useState("");
  const found = keys.filter(({ key, value, unconfirmedValue, layer, origin }) =>
    matches(filter, key, value ?? unconfirmedValue, layer, origin),
  );
  const [first, more] = useFirst(withHitAmong(300, found), 300);
  const badge = (name) => {
    const tone = TONES[layers.findIndex((layer) => layer.name === name) % TONES.length];
    return name && html`<span class="badge ${tone}">${name}</span>`;
  };
  const leaves = first.map((leaf) => ({ ...leaf, tokens: tokensOf(leaf.key) }));
  const layer = ({ name, source }) => html`
    <li>
      ${badge(name)}
      <small>${source}</small>
    </li>
  `;
  return html`
    <div class="split">
      <${Card}
        title="Layers"
        aside=${html`<p class="muted">The last one wins</p>`}
      >
        <ol class="items">
          ${layers.map(layer)}
        </ol>
      <//>
      <${Card}
        title=${revision ? `Values of revision ${revision}` : "Values of the layers"}
        aside=${html`<${Filter} label="Filter values" onText=${setFilter} />`}
      >
        ${
          found.length
            ? html`<div class="body tree">${branches(leaves, 0, badge)}</div>`
            : html`<${Empty}>No values to show.<//>`
        }${more}
      <//>
    </div>
  `;
}

/** Splits a JSON pointer (RFC 6901). */
const tokensOf = (pointer) =>
  pointer
    .split("/")
    .slice(1)
    .map((token) => token.replaceAll("~1", "/").replaceAll("~0", "~"));

function branches(leaves, depth, badge) {
  const branch = ([name, all]) => {
    const { own = [], below } = Object.groupBy(all, ({ tokens }) =>
      tokens.length > depth + 1 ? "below" : "own",
    );
    const subtree =
      below &&
      html`
        <details open>
          <summary>
            <${Icon} name="chevron" />
            <code>${name || '""'}</code>
          </summary>
          ${branches(below, depth + 1, badge)}
        </details>
      `;
    return html`<li key=${name}>${own.map((item) => leaf(name, item, badge))}${subtree}</li>`;
  };
  return html`
    <ul>
      ${[...Map.groupBy(leaves, ({ tokens }) => tokens[depth])].map(branch)}
    </ul>
  `;
}

function leaf(name, key, badge) {
  const {
    value,
    unconfirmedValue,
    secret,
    deleted,
    layer,
    origin,
    inherited,
    overridden = [],
  } = key;
  let shown = html`<${Value} value=${value ?? unconfirmedValue} unconfirmed=${unconfirmedValue} />`;
  const earlier = (setting) =>
    (setting.inherited ? setting.origin : setting.layer) +
    (setting.value ? ` (${brief(setting.value)})` : "");
  const overrides = overridden.map(earlier).join(", ");
  if (secret)
    shown = html`
      <span class="state muted">
        <${Icon} name="locks" />
        redacted
      </span>
    `;
  if (deleted) shown = html`<em class="muted">deleted</em>`;
  return html`
    <div class="leaf">
      <code><${Name} pointer=${key.key}>${name}<//>:</code>
      ${shown}
      <span class="origin">
        ${badge(layer)}${inherited && html`<small>from ${origin}</small>`}
        ${key.outdated && html`<small>changed since</small>`}
        ${overrides && html`<small>overrides ${overrides}</small>`}
      </span>
    </div>
  `;
}
