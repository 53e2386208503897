// The parts that views share. Templates give elements and text nodes, and never parse data as HTML.

import { useListened, useLive } from "./api.js";
import { useState } from "./vendor/hooks.js";
import htm from "./vendor/htm.js";
import { createContext, h } from "./vendor/preact.js";

export const html = htm.bind(h);

const ICONS = {
  configs: "M12 3 3 8l9 5 9-5zM3 12.5l9 5 9-5M3 17l9 5 9-5",
  compare: "M4 4h6v16H4zM14 4h6v16h-6z",
  locks: "M5 11h14v10H5zM8 11V7a4 4 0 0 1 8 0v4",
  counters: "M4 9h17M3 15h17M10 3 8 21M16 3l-2 18",
  queues: "M4 6v12M9 6v12M14 12h8M18 8l4 4-4 4",
  check: "m5 13 5 5 9-11",
  alert: "M12 3 2 21h20zM12 10v5M12 18v.01",
  flag: "M6 21V4h13l-3 5 3 5H6",
  chevron: "m9 6 6 6-6 6",
};

export const Icon = ({ name }) =>
  html`<svg class="icon" viewBox="0 0 24 24" aria-hidden="true"><path d=${ICONS[name]} /></svg>`;

const numbers = new Intl.NumberFormat("en");
export const number = (value) => numbers.format(BigInt(value));
export const count = (amount, noun) => `${number(amount)} ${noun}${amount === 1 ? "" : "s"}`;
export const shortHash = (hash) => hash?.replace("sha256:", "").slice(0, 12);

/** Shows a message of plugin or operator as a sentence, with `code` in its own font. */
export const sentence = (text = "") =>
  text
    .replace(/^[a-z](?=[a-z]*[ :])/, (letter) => letter.toUpperCase())
    .split(/`([^`]+)`/)
    .map((part, index) => (index % 2 ? html`<code>${part}</code>` : part));

export function duration(seconds, precision = 2) {
  const amounts = [seconds / 86400, (seconds / 3600) % 24, (seconds / 60) % 60, seconds % 60];
  const parts = amounts.map((amount, unit) => amount >= 1 && Math.floor(amount) + "dhms"[unit]);
  return parts.filter(Boolean).slice(0, precision).join(" ") || "0s";
}

// One clock for all components, so that they change in the same frame.
setInterval(() => dispatchEvent(new Event("tick")), 1000);

/** Draws the component again whenever time changes what `read` returns. */
export const useClock = (read) => useListened("tick", read);

export const secondsSince = (time) => Math.max(0, Date.now() - Date.parse(time)) / 1000;

export const secondsUntil = (time) => Math.ceil(Math.max(0, Date.parse(time) - Date.now()) / 1000);

export function Ago({ time }) {
  const text = useClock(() => {
    const seconds = secondsSince(time);
    return seconds < 5 ? "just now" : `${duration(seconds - (seconds % 5), 1)} ago`;
  });
  return time && html`<time datetime=${time} title=${time}>${text}</time>`;
}

export const Badge = ({ tone = "plain", children }) =>
  html`<span class="badge ${tone}">${children}</span>`;

/** Draws amounts by their tone. The same numbers must stand beside it as text. */
export function Bar({ parts, total }) {
  const part = ([tone, amount]) =>
    amount > 0 && html`<i class=${tone} style=${{ width: `${(100 * amount) / total}%` }} />`;
  return html`<span class="bar">${Object.entries(parts).map(part)}</span>`;
}

export const Card = ({ title, aside, children }) => html`
  <section class="card">
    <header>
      <h2>${title}</h2>
      ${aside}
    </header>
    ${children}
  </section>
`;

export const Stat = ({ label, tone = "", note, children }) => html`
  <div class="card stat ${tone}">
    <dt>${label}</dt>
    <dd class="figure">${children}</dd>
    ${note && html`<dd class="muted">${note}</dd>`}
  </div>
`;

export const Notice = ({ tone = "warn", children }) => html`
  <div class="notice ${tone}">
    <${Icon} name="alert" />
    <div>${children}</div>
  </div>
`;

const NO_LIST = /^you may not (list) (\w+)$/;
const FORBIDDEN = /^(?:get|list) .* cannot (get|list) resource "([\w/]+)".* \(403\)/s;
const KINDS = ["ConfigMaps", "ConfigReplicas", "DistributedConfigs", "DaemonSets", "StatefulSets"];

function kindOf(resource) {
  if (resource === "pods/log") return "the logs of Pods";
  const kind = KINDS.find((kind) => kind.toLowerCase() === resource);
  return kind ?? resource.replace(/^./, (letter) => letter.toUpperCase());
}

/**
 * Takes apart a problem that only says what the user may not read, in the words of the API server
 * or of the plugin. A refused write is none: its reason must be shown in full.
 */
export function refusalIn(problem) {
  const [, lack, reason] = (problem || "").match(/^(?:(the .+?) is not shown: )?(.*)/s);
  const [, verb, things] = reason.match(lack ? /^you may not (read) (.+)$/ : NO_LIST) ?? [];
  if (verb) return { verb, things, lack };
  const [, refused, resource] = reason.match(FORBIDDEN) ?? [];
  return refused && { verb: refused === "get" ? "read" : "list", things: kindOf(resource), lack };
}

const list = (type, words) => new Intl.ListFormat("en", { type }).format(new Set(words));

/** One sentence for all refusals. */
export function noteOn(refusals) {
  const verb = refusals.every(({ verb }) => verb === "list") ? "list" : "read";
  const things = refusals.map(({ things }) => things);
  const lacks = refusals.flatMap(
    ({ lack }) => lack?.replace(/^the log of .*/, "the log of a failed pod") ?? [],
  );
  const effect = lacks.length ? `, so this page lacks ${list("conjunction", lacks)}` : "";
  return `you may not ${verb} ${list("disjunction", things)}${effect}.`;
}

/** Shows each problem, and one note for all that the user may not read. */
export function Problems({ problems }) {
  const refusals = problems.map(refusalIn).filter(Boolean);
  const others = problems.filter((text) => text && !refusalIn(text));
  return html`
    <div role="alert" class="stack problems">
      ${others.map((text) => html`<${Notice}>${sentence(text)}<//>`)}
      ${refusals.length > 0 && html`<${Notice} tone="plain">${sentence(noteOn(refusals))}<//>`}
    </div>
  `;
}

/** Has the function by which a part of a page adds its refusals to the note of the page. */
export const Refusals = createContext();

export const Empty = ({ children }) => html`<p class="empty">${children}</p>`;

/** A parameter of the route, such as `q` in `#/configs?q=pool`. */
export const parameter = (name) => new URLSearchParams(location.hash.split("?")[1]).get(name) ?? "";

/** Marks the first place of a text that has `part`, whatever its case. */
export function marked(text, part) {
  const at = part ? text.toLowerCase().indexOf(part) : -1;
  if (at < 0) return text;
  const end = at + part.length;
  return [text.slice(0, at), html`<mark>${text.slice(at, end)}</mark>`, text.slice(end)];
}

export const Filter = ({ label, initial, onText }) => html`
  <input
    type="search"
    aria-label=${label}
    placeholder=${label}
    defaultValue=${initial}
    onInput=${(event) => onText(event.target.value.trim().toLowerCase())}
  />
`;

export const matches = (filter, ...fields) =>
  !filter || fields.join(" ").toLowerCase().includes(filter);

/** Returns the first items, and a button for more. This bounds the work of an update. */
export function useFirst(items, size) {
  const [limit, setLimit] = useState(size);
  const more =
    items.length > limit &&
    html`
      <p class="more">
        <span class="muted">${number(limit)} of ${number(items.length)}</span>
        <button onClick=${() => setLimit(limit * 2)}>Show more</button>
      </p>
    `;
  return [items.slice(0, limit), more];
}

/** `columns` maps each heading to the function that gives its cell. `id` keeps focus on a row. */
export function Table({ label, columns, rows, id, size = 50 }) {
  const [first, more] = useFirst(rows, size);
  const [[, head], ...cells] = Object.entries(columns);
  const row = (item) => html`
    <tr key=${id?.(item)}>
      <th scope="row">${head(item)}</th>
      ${cells.map(([name, cell]) => html`<td data-label=${name}>${cell(item)}</td>`)}
    </tr>
  `;
  const headings = Object.keys(columns).map((name) => html`<th scope="col">${name}</th>`);
  return html`
    <div class="scroll" role="group" aria-label=${label} tabindex="0">
      <table>
        <thead>
          <tr>${headings}</tr>
        </thead>
        <tbody>${first.map(row)}</tbody>
      </table>
    </div>
    ${more}
  `;
}

export const TableCard = ({ title, columns, rows }) =>
  rows?.length > 0 &&
  html`<${Card} title=${title}><${Table} label=${title} columns=${columns} rows=${rows} /><//>`;

/** The page of one kind: a live table with a filter. `below` shows more results for the filter. */
export function ListPage({ kind, title = kind, things = kind, lead, prompt, ...list }) {
  const { columns, summary, order, keywords, below } = list;
  const { data, problems } = useLive(kind);
  const [filter, setFilter] = useState(parameter("q"));
  // The address keeps the filter, so that Back returns to it.
  function search(text) {
    history.replaceState(null, "", `#/${kind}${text && `?${new URLSearchParams({ q: text })}`}`);
    setFilter(text);
  }
  const id = (item) => `${item.namespace}/${item.name}`;
  const rows = (data?.items ?? []).filter((item) => matches(filter, id(item), keywords?.(item)));
  if (order) rows.sort((a, b) => order(a) - order(b));
  const noMatch = below ? "No name or state matches." : `There are no such ${things}.`;
  const none = !data ? "Loading…" : filter ? noMatch : `There are no ${things}.`;
  const body = rows.length
    ? html`<${Table} label=${title} columns=${columns} rows=${rows} id=${id} />`
    : !problems.length && html`<${Empty}>${none}<//>`;
  return html`
    <header class="title">
      <div>
        <h1 class="kind">${title}</h1>
        <p class="muted">${lead}</p>
      </div>
      <${Filter} label=${prompt ?? `Filter ${kind}`} initial=${filter} onText=${search} />
    </header>
    <${Problems} problems=${problems} />
    ${data?.items.length > 0 && summary?.(data.items)}
    ${body && html`<div class="card">${body}</div>`}
    ${below?.(filter, data?.items ?? [])}
  `;
}
