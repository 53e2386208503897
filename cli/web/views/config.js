// The page of one config: that of its workload, or else its tabs.

import { useLive } from "../api.js";
import { Empty, Problems, Refusals, html } from "../ui.js";
import { useState } from "../vendor/hooks.js";
import { Rejections, State } from "./account.js";
import { Buttons, useConfirmation } from "./actions.js";
import { History } from "./history.js";
import { Pods } from "./pods.js";
import { Rollout } from "./rollout.js";
import { Values } from "./values.js";
import { Workload } from "./workload.js";

const TABS = { rollout: Rollout, pods: Pods, values: Values, history: History };
const MISSING = "This object does not exist, or Quorate no longer protects it.";

export function Config(route) {
  const { data, problems } = useLive(route.path);
  const [refusals, setRefusals] = useState([]);
  const Page = data?.status?.workload ? Workload : Tabs;
  return html`
    <${Refusals.Provider} value=${setRefusals}>
      <${Page} ...${route} data=${data} problems=${[...problems, ...refusals]} />
    <//>
  `;
}

function Tabs({ path, namespace, name, tab, data, problems }) {
  const status = data?.status;
  const { confirm, dialog } = useConfirmation(path, `${namespace}/${name}`, status);
  const current = Object.hasOwn(TABS, tab) ? tab : "rollout";
  const link = (to) => html`
    <a href="#/${path}/${to}" class="kind" aria-current=${to === current && "page"}>${to}</a>
  `;
  const tabs =
    status &&
    html`
      <div class="tabs">
        <nav aria-label="Views">${Object.keys(TABS).map(link)}</nav>
        <small>${revisionsOf(data)}</small>
      </div>
    `;
  const body = status
    ? html`<${TABS[current]} ...${data} path=${path} confirm=${confirm} />`
    : !problems.length && html`<${Empty}>${data ? MISSING : "Loading…"}<//>`;
  return html`
    <header class="title">
      <div class="row">
        <h1>
          <span>${`${namespace} / `}</span>
          ${name}
        </h1>
        <span role="status">
          ${status && html`<${State} status=${status} />`}
        </span>
        ${status && html`<${Rejections} status=${status} />`}
      </div>
      ${status && html`<${Buttons} ...${data} confirm=${confirm} />`}
    </header>
    ${tabs}
    <${Problems} problems=${problems} />
    ${body}${dialog}
  `;
}

function revisionsOf({ status: { revision, candidate }, history }) {
  const published = `${revision ? `Revision ${revision}` : "Nothing"} is published`;
  if (candidate) return `${published}, and ${candidate.revision} is the candidate`;
  const restored = history.find((entry) => entry.revision === revision)?.restored;
  return restored ? `${published}, with the files of ${restored}` : published;
}
