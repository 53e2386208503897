// `explain` as a tree. Values from Secrets never leave the plugin.

import { useFetched } from "../api.js";
import { Card, Empty, Filter, Icon, Problems, html, matches, useFirst } from "../ui.js";
import { useState } from "../vendor/hooks.js";

const TONES = ["plain", "busy", "violet", "good", "warn"];

export function Values({ path, status, generation }) {
  const version = [generation, status.revision, status.candidate?.revision, status.phase].join();
  const { data, error } = useFetched(`${path}/values`, version);
  return html`
    <${Problems} problems=${[error ?? data?.note]} />
    ${data ? html`<${Explanation} ...${data} />` : !error && html`<${Empty}>Loading…<//>`}
  `;
}

function Explanation({ keys, layers, revision }) {
  const [filter, setFilter] = useState("");
  const found = keys.filter(({ key, value, layer }) => matches(filter, key, value, layer));
  const [first, more] = useFirst(found, 300);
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

function leaf(name, { value, secret, deleted, layer, overrode }, badge) {
  let shown = html`<code class="value">${value}</code>`;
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
      <code>${name}:</code>
      ${shown}
      <span class="origin">
        ${badge(layer)}${
          overrode.length > 0 && html`<small>overrides ${overrode.join(", ")}</small>`
        }
      </span>
    </div>
  `;
}
