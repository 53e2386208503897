// The page of one config: the account of its workload, or else its tabs.

import { useLive } from "../api.js";
import { Empty, Phase, Problems, html } from "../ui.js";
import { Buttons, useConfirmation } from "./actions.js";
import { History } from "./history.js";
import { Pods } from "./pods.js";
import { Rollout } from "./rollout.js";
import { Values } from "./values.js";
import { Workload } from "./workload.js";

const TABS = { rollout: Rollout, pods: Pods, values: Values, history: History };

export function Config(route) {
  const live = useLive(route.path);
  return html`<${live.data?.status?.account ? Workload : Tabs} ...${route} ...${live} />`;
}

function Tabs({ path, namespace, name, tab, data, problems }) {
  const { confirm, dialog } = useConfirmation(path, `${namespace}/${name}`);
  const current = Object.hasOwn(TABS, tab) ? tab : "rollout";
  const status = data?.status;
  const link = (to) => html`
    <a href="#/${path}/${to}" class="kind" aria-current=${to === current && "page"}>${to}</a>
  `;
  const body = status
    ? html`<${TABS[current]} ...${data} path=${path} confirm=${confirm} />`
    : !problems.length && html`<${Empty}>${data ? "This config does not exist." : "Loading…"}<//>`;
  return html`
    <header class="title">
      <div class="row">
        <h1>
          <span>${`${namespace} / `}</span>
          ${name}
        </h1>
        <span role="status">
          ${status && html`<${Phase} status=${status} />`}
        </span>
      </div>
      ${status && html`<${Buttons} ...${data} confirm=${confirm} />`}
    </header>
    ${status && html`<nav class="tabs" aria-label="Views">${Object.keys(TABS).map(link)}</nav>`}
    <${Problems} problems=${problems} />
    ${body}${dialog}
  `;
}
