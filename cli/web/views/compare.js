// `diff --to-namespace`: the keys that differ between two environments, side by side.

import { useFollowed } from "../api.js";
import { Card, Empty, Problems, TableCard, html, parameter, sentence } from "../ui.js";
import { useLayoutEffect, useRef, useState } from "../vendor/hooks.js";
import { File, TextDiff, differByLines } from "./history.js";
import { Notes, Value, textOf } from "./search.js";

const HOW_TO_START = "start the dashboard with `--to-namespace`, `--to-context` or `-A`.";

export const Compare = ({ session }) => html`
  <header class="title">
    <div>
      <h1 class="kind">compare</h1>
      <p class="muted">The keys that differ between two environments. Secrets are not compared.</p>
    </div>
  </header>
  ${session && html`<${Choice} ...${session} />`}
`;

/**
 * With -A, the user types the namespaces, and the address keeps them for Back. The command line can
 * fix each of the two sides.
 */
function Choice({ namespace, other }) {
  const sides = { from: namespace ?? parameter("from"), ...(!other && { to: parameter("to") }) };
  const query = Object.values(sides).every(Boolean) && `${new URLSearchParams(sides)}`;
  const [round, setRound] = useState(0);
  const form = useRef();
  useLayoutEffect(() => form.current?.reset(), [query]);
  if (namespace && !other) {
    return html`
      <div class="card">
        <${Empty}>${sentence(HOW_TO_START)}<//>
      </div>
    `;
  }
  function submit(event) {
    event.preventDefault();
    const typed = `${new URLSearchParams(new FormData(event.target))}`;
    if (typed === query) setRound(round + 1);
    else location.hash = `/compare?${typed}`;
  }
  const field = (label, name) => html`
    <label class="row muted">
      ${label}
      <input type="search" name=${name} defaultValue=${sides[name]} required />
    </label>
  `;
  return html`
    <form class="row" ref=${form} onSubmit=${submit}>
      ${namespace && html`<input type="hidden" name="from" value=${namespace} />`}
      ${!namespace && field("Namespace", "from")}
      ${!other && field("Other namespace", "to")}
      <button>${namespace ? "Compare again" : "Compare"}</button>
    </form>
    ${query && html`<${Comparison} key=${round} path="compare?${query}" />`}
  `;
}

const labelOf = ({ context, namespace }) => (context ? `${context}:${namespace}` : namespace);

function Comparison({ path }) {
  const { data, error } = useFollowed(path);
  if (error) return html`<${Problems} problems=${[error]} />`;
  if (!data) return html`<${Empty}>Comparing…<//>`;
  const labels = { from: labelOf(data.from), to: labelOf(data.to) };
  const verdict = data.same
    ? "The values are the same."
    : "No known value differs, but the comparison is incomplete.";
  return html`
    <${Notes} notes=${data.notes} />
    ${data.configs.map((pair) => html`<${Pair} ...${pair} labels=${labels} />`)}
    ${!data.configs.length && html`<div class="card"><${Empty}>${verdict}<//></div>`}
  `;
}

function Pair({ from, to, keys, files = [], labels }) {
  const name = from ?? to;
  if (!from || !to) {
    const label = from ? labels.from : labels.to;
    return html`<${Card} title=${name}><${Empty}>Only in ${label}.<//><//>`;
  }
  const cell = (row, isUnknown) =>
    row
      ? html`<div class="message"><${Value} ...${row} isFolded /></div><small>${row.origin}</small>`
      : html`<em class="muted">${isUnknown ? "unknown or secret" : "not set"}</em>`;
  const columns = {
    Key: ({ key }) => html`<code class="message">${key}</code>`,
    [`In ${labels.from}`]: (key) => cell(key.from, key.unknown),
    [`In ${labels.to}`]: (key) => cell(key.to, key.unknown),
  };
  // The plugin has compared the keys that are whole files.
  const values = keys
    .filter(({ key }) => !files.some(({ path }) => key === `/${path}`))
    .map(({ key, from, to }) => ({ title: key, texts: [from?.value, to?.value].map(textOf) }))
    .filter(({ texts }) => differByLines(texts));
  const diffs = [
    ...values.map((value) => html`<${TextDiff} ...${value} />`),
    ...files.map((file) => html`<${File} ...${file} />`),
  ];
  const texts = html`
    <${Card} title="Lines of ${name}, from ${labels.from} to ${labels.to}">
      <div class="body stack">${diffs}</div>
    <//>
  `;
  return html`
    <${TableCard} title=${name} columns=${columns} rows=${keys} />
    ${diffs.length > 0 && texts}
  `;
}
