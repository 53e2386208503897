// `explain --search`, for the text in the filter of the list of configs.

import { useFetched } from "../api.js";
import { Badge, Card, Empty, Problems, Table, count, html } from "../ui.js";
import { useEffect, useState } from "../vendor/hooks.js";

/** A search reads all configs, so it waits until the user has stopped typing. */
const PAUSE_MILLIS = 400;
const MAX_NOTES = 5;

/** A value, with what is uncertain about it. */
export const Value = ({ value, unconfirmed, published = true }) => html`
  <code class="value">${value}</code>
  ${unconfirmed && html` <${Badge} tone="warn">may be overridden<//>`}
  ${!published && html` <${Badge} tone="warn">as written<//>`}
`;

export function Notes({ notes = [] }) {
  const more = notes.length > MAX_NOTES && `and ${count(notes.length - MAX_NOTES, "more note")}`;
  return html`<${Problems} problems=${[...notes.slice(0, MAX_NOTES), more]} />`;
}

export function Matches({ text }) {
  const [settled, setSettled] = useState();
  useEffect(() => {
    const timer = setTimeout(setSettled, PAUSE_MILLIS, text);
    return () => clearTimeout(timer);
  }, [text]);
  return settled === text ? html`<${Results} text=${text} />` : html`<${Searching} />`;
}

const Searching = () => html`<${Card} title="Keys and values"><${Empty}>Searching…<//><//>`;

const columns = {
  Name: ({ namespace, name, workload }) => html`
    <a href="#/configs/${namespace}/${name}/values">${workload ?? name}</a>
    <small>in ${namespace}</small>
  `,
  Key: ({ key }) => html`<code class="message">${key}</code>`,
  Value: (row) => html`<p class="message"><${Value} ...${row} /></p>`,
  Origin: ({ origin }) => origin,
};

function Results({ text }) {
  const { data, error } = useFetched(`search?${new URLSearchParams({ text })}`);
  if (error) return html`<${Problems} problems=${[error]} />`;
  if (!data) return html`<${Searching} />`;
  const configs = count(data.configs, "config");
  const scope = html`<p class="muted">${configs} searched, without Secrets</p>`;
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
