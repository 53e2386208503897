// `explain --search`, for the text in the filter of the list of configs.

import { useFollowed } from "../api.js";
import { Badge, Card, Empty, Problems, Table, count, html, marked, number } from "../ui.js";
import { useEffect, useState } from "../vendor/hooks.js";
import { hasTwoVersions, newVersionOf } from "./account.js";

/** A search reads all configs, so it waits until the user has stopped typing. */
const PAUSE_MILLIS = 400;
const MAX_NOTES = 5;

/** The text of a value that is a string. Values arrive as JSON. */
export const textOf = (value) => (value?.startsWith('"') ? JSON.parse(value) : undefined);

export const hasLines = (text) => Boolean(text?.trimEnd().includes("\n"));

/** A value, or only the number of its lines. */
export function brief(value) {
  const text = textOf(value);
  return hasLines(text) ? count(text.replace(/\n$/, "").split("\n").length, "line") : value;
}

function Text({ value, part, isFolded }) {
  const text = textOf(value);
  if (!hasLines(text)) return html`<code class="value">${marked(value ?? "", part)}</code>`;
  const lines = html`
    <pre class="value lines" role="group" aria-label=${brief(value)} tabindex="0">
      ${part ? text.split(/(?<=\n)/).map((line) => marked(line, part)) : text}
    </pre>
  `;
  return isFolded ? html`<details><summary>${brief(value)}</summary>${lines}</details>` : lines;
}

/** A value, with what is uncertain about it. Beside a diff, a text of many lines `isFolded`. */
export const Value = ({ value, unconfirmed, published = true, part, isFolded }) => html`
  <${Text} ...${{ value, part, isFolded }} />
  ${unconfirmed && html` <${Badge} tone="warn">may be overridden<//>`}
  ${!published && html` <${Badge} tone="warn">as written<//>`}
`;

export function Notes({ notes = [] }) {
  const more = notes.length > MAX_NOTES && `and ${count(notes.length - MAX_NOTES, "more note")}`;
  return html`<${Problems} problems=${[...notes.slice(0, MAX_NOTES), more]} />`;
}

/** `items` has the status of each config. */
export function Matches({ text, items }) {
  const [settled, setSettled] = useState();
  useEffect(() => {
    const timer = setTimeout(setSettled, PAUSE_MILLIS, text);
    return () => clearTimeout(timer);
  }, [text]);
  return settled === text ? html`<${Results} ...${{ text, items }} />` : html`<${Searching} />`;
}

const Searching = () => html`<${Card} title="Keys and values"><${Empty}>Searching…<//><//>`;

/** Marks a value that the old pods of its workload may lack. A written one has its own mark. */
function versionOf({ namespace, name, published }, items) {
  const status = items.find((item) => item.namespace === namespace && item.name === name);
  const version = published && status && hasTwoVersions(status) && newVersionOf(status);
  return version && html` <${Badge} tone=${version.tone}>in the ${version.name}<//>`;
}

const columnsFor = (text, items) => ({
  Name: ({ namespace, name, workload, key }) => html`
    <a href="#/configs/${namespace}/${name}/values?${new URLSearchParams({ key })}">
      ${workload ?? name}
    </a>
    <small>in ${namespace}</small>
  `,
  Key: ({ key }) => html`<code class="message">${marked(key, text)}</code>`,
  Value: (row) => html`
    <div class="message"><${Value} ...${row} part=${text} />${versionOf(row, items)}</div>
  `,
  Origin: ({ origin }) => origin,
});

function Results({ text, items }) {
  const { data, error } = useFollowed(`search?${new URLSearchParams({ text })}`);
  if (error) return html`<${Problems} problems=${[error]} />`;
  if (!data) return html`<${Searching} />`;
  const columns = columnsFor(text, items);
  const scope = html`<p class="muted">${number(data.configs)} searched, without Secrets</p>`;
  return html`
    <${Notes} notes=${data.notes} />
    <${Card} title="Keys and values" aside=${scope}>
      ${
        data.matches.length
          ? html`<${Table} label="Keys and values" columns=${columns} rows=${data.matches} />`
          : html`<${Empty}>No key or value matches.<//>`
      }
    <//>
  `;
}
