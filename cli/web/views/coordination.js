// The lists of locks, counters and queues.

import { Ago, Badge, Bar, ListPage, duration, html, number, useFirst } from "../ui.js";

const named = ({ namespace, name }) => html`
  ${name}
  <small>${namespace}</small>
`;
const muted = (text) => html`<span class="muted">${text}</span>`;
const holdersOf = (lock) => (lock.foreign ? [{ ...lock.foreign, mode: "election" }] : lock.holders);

function Claims({ claims, list }) {
  const [first, more] = useFirst(claims, 5);
  const claim = ({ identity, mode, ttlMillis }) => {
    const how = mode.permits ? `${mode.permits.take} of ${mode.permits.of} permits` : mode;
    return html`
      <li>
        ${identity}
        <small>${how} · TTL ${duration(ttlMillis / 1000)}</small>
      </li>
    `;
  };
  return claims.length
    ? html`
        <${list} class="claims">${first.map(claim)}<//>
        ${more}
      `
    : muted("nobody");
}

const locks = {
  // A name that no Lease can have is hashed.
  Lock: ({ namespace, name, lock }) => html`
    <p class=${lock && "message"}>${lock ?? name}</p>
    <small class=${lock && "message"}>${namespace}${lock && ` · Lease ${name}`}</small>
  `,
  State: (lock) => {
    if (lock.overdue) return html`<${Badge} tone="bad">Seems expired<//>`;
    return holdersOf(lock).length ? html`<${Badge} tone="good">Held<//>` : html`<${Badge}>Free<//>`;
  },
  Holders: (lock) => html`<${Claims} list="ul" claims=${holdersOf(lock)} />`,
  Waiters: (lock) => html`<${Claims} list="ol" claims=${lock.waiters} />`,
  Granted: (lock) => holdersOf(lock).length > 0 && html`<${Ago} time=${lock.granted} />`,
  Renewed: (lock) => holdersOf(lock).length > 0 && html`<${Ago} time=${lock.renewed} />`,
};

const counters = {
  Counter: named,
  Value: ({ value, clusterQuorum }) =>
    value
      ? html`<b class="amount">${number(value)}</b>`
      : muted(`in ClusterQuorum ${clusterQuorum.name}`),
  Bounds: ({ value, min, max }) => {
    const text = [min && `min ${number(min)}`, max && `max ${number(max)}`].filter(Boolean);
    const bar =
      value && min && max && html`<${Bar} parts=${{ busy: value - min }} total=${max - min} />`;
    return html`<span class="meter">${bar}${muted(text.join(", ") || "none")}</span>`;
  },
  "Last write": ({ lastWrite }) =>
    lastWrite &&
    html`
      <${Ago} time=${lastWrite.at} />
      <small>${lastWrite.by}</small>
    `,
};

const messages =
  (state, tone) =>
  ({ counts }) =>
    counts &&
    html`<b class="amount ${counts[state] ? tone : "plain"}">${number(counts[state] ?? 0)}</b>`;

const queues = {
  Queue: named,
  Depth: ({ counts, maxLength }) => {
    if (!counts) return muted("not counted yet");
    const { ready = 0, claimed = 0 } = counts;
    const text = `${number(ready + claimed)} of ${number(maxLength)}`;
    return html`
      <span class="meter">
        <${Bar} parts=${{ busy: ready, good: claimed }} total=${maxLength} />
        ${text}
      </span>
    `;
  },
  Ready: messages("ready", "busy"),
  Claimed: messages("claimed", "good"),
  "Dead letters": messages("dead", "bad"),
};

const page = (kind, columns, lead, keywords) => () =>
  html`<${ListPage} ...${{ kind, columns, lead, keywords }} />`;

export const Locks = page("locks", locks, "Holders, and waiters in their order.", (of) => of.lock);
export const Counters = page("counters", counters, "Values, and their last writers.");
export const Queues = page("queues", queues, "Messages, as the operator counted them last.");
