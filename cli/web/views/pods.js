// Who runs what. The plugin sends the pods that need attention first.

import {
  Ago,
  Card,
  Empty,
  Filter,
  Notice,
  Table,
  count,
  html,
  matches,
  sentence,
  useFirst,
} from "../ui.js";
import { useState } from "../vendor/hooks.js";

const STATES = {
  unhealthy: "Unhealthy",
  rejected: "Rejected",
  stale: "Stale",
  orphaned: "Orphaned",
  outdated: "Outdated",
  silent: "No report",
  unprotected: "Without copies",
  canary: "Canary",
  staged: "Staged",
  pinned: "Fixed content",
  protected: "With copies",
  applied: "Applied",
};
const PLACES = { node: "Node", zone: "Zone", owner: "ReplicaSet" };
/** From this many pods on, dots are small. */
const MANY_PODS = 100;

const groups = (pods, field) => [...Map.groupBy(pods, (pod) => pod[field])];
const { compare } = new Intl.Collator("en", { numeric: true });
const byName = ([a], [b]) => compare(a, b);
const urgency = ([, [first]]) => Object.keys(STATES).indexOf(first.state);
const state = (name, text = STATES[name]) => html`
  <span class="state">
    <i class="dot ${name}" />
    ${text}
  </span>
`;
const tally = ([name, pods]) => `${pods.length} ${STATES[name].toLowerCase()}`;

const Legend = ({ pods }) => html`
  <p class="row legend">${groups(pods, "state").map((group) => state(group[0], tally(group)))}</p>
`;

function dot({ name, state, running, message }) {
  const title = [name, STATES[state], running && `runs revision ${running}`, message]
    .filter(Boolean)
    .join("\n");
  return html`<i class="dot ${state}" title=${title} />`;
}

function Group({ name, pods }) {
  const runs = groups(pods, "running")
    .filter(([revision]) => revision)
    .sort(([a], [b]) => b - a)
    .map(([revision, pods]) => `${pods.length} on revision ${revision}`);
  // By name, so that a dot keeps its place when its state changes.
  const dots = pods.toSorted((a, b) => (a.name < b.name ? -1 : 1)).map(dot);
  return html`
    <div class="group">
      <h3>${name}</h3>
      <div class="dots" role="img" aria-label=${groups(pods, "state").map(tally).join(", ")}>
        ${dots}
      </div>
      <small>${runs.join(" · ")}</small>
    </div>
  `;
}

function Groups({ places, by, total }) {
  const [first, more] = useFirst(places, 12);
  const group = ([name, pods]) =>
    html`<${Group} key=${name} name=${name ?? `${PLACES[by]} unknown`} pods=${pods} />`;
  return html`
    <div class="groups ${total >= MANY_PODS ? "many" : ""}">${first.map(group)}</div>
    ${more}
  `;
}

/** A dot for each pod, and each reason that pods give, once. */
export function PodMap({ pods }) {
  const [reasons, more] = useFirst(
    groups(
      pods.filter((pod) => pod.message),
      "message",
    ),
    3,
  );
  const reason = ([message, [pod, ...others]]) => {
    const who = others.length ? `${pod.name} and ${count(others.length, "other")}` : pod.name;
    const what =
      pod.state === "rejected"
        ? `${who} rejected revision ${pod.revision}`
        : `${who}: ${STATES[pod.state].toLowerCase()}`;
    return html`
      <${Notice} tone=${["rejected", "unhealthy"].includes(pod.state) ? "bad" : "warn"}>
        <strong>${what}</strong>
        <p>${sentence(message)}</p>
      <//>
    `;
  };
  const zones = groups(pods, "zone").sort(byName);
  const body = html`
    <div class="body stack">
      <${Groups} places=${zones} by="zone" total=${pods.length} />
      ${reasons.map(reason)}${more}
    </div>
  `;
  return html`
    <${Card}
      title="Pods"
      aside=${html`<${Legend} pods=${pods} />`}
    >
      ${pods.length ? body : html`<${Empty}>No pods to show.<//>`}
    <//>
  `;
}

const columns = {
  Pod: (pod) => pod.name,
  State: (pod) => html`
    ${state(pod.state)}${pod.message && html`<small class="message">${pod.message}</small>`}
  `,
  Runs: (pod) => pod.running,
  Node: (pod) => pod.node,
  Zone: (pod) => pod.zone,
  ReplicaSet: (pod) => pod.owner,
  Since: (pod) => html`<${Ago} time=${pod.since} />`,
};

export function Pods({ pods: all }) {
  const [by, setBy] = useState("node");
  const [filter, setFilter] = useState("");
  const pods = all.filter((pod) =>
    matches(filter, pod.name, STATES[pod.state], pod.node, pod.zone, pod.owner),
  );
  const places = groups(pods, by).sort((a, b) => urgency(a) - urgency(b) || byName(a, b));
  const choice = ([field, label]) =>
    html`<button aria-pressed=${field === by} onClick=${() => setBy(field)}>${label}</button>`;
  const cards = html`
    <${Card}
      title="Who runs what"
      aside=${html`<${Legend} pods=${pods} />`}
    >
      <div class="body"><${Groups} places=${places} by=${by} total=${all.length} /></div>
    <//>
    <div class="card dense">
      <${Table} label="Pods" columns=${columns} rows=${pods} size=${10} />
    </div>
  `;
  return html`
    <div class="title">
      <div class="segments" role="group" aria-label="Group by">
        ${Object.entries(PLACES).map(choice)}
      </div>
      <${Filter} label="Filter pods" onText=${setFilter} />
    </div>
    ${pods.length ? cards : html`<${Empty}>No pods to show.<//>`}
  `;
}
