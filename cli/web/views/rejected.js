// The change of a protected workload that was taken back: its difference, and the failed pod's log.

import { useFetched } from "../api.js";
import { Card, Problems, html } from "../ui.js";
import { File } from "./history.js";

export function Rejected({ path, status }) {
  const { data, error } = useFetched(`${path}/rejected`, status.rolledBack?.revision);
  const { files = [], pod, containers = [], notes = [] } = data ?? {};
  const problems = [error, ...notes].filter(Boolean);
  if (!files.length && !containers.length && !problems.length) return null;
  const lastWords = ({ name, log, message }) => html`
    <div class="file">
      <div class="row"><h3>${`The end of container ${name} in pod ${pod}`}</h3></div>
      <pre><span>${log}</span><span>${message}</span></pre>
    </div>
  `;
  return html`
    <${Card} title="The rejected change">
      <div class="body stack">
        <${Problems} problems=${problems} />
        ${files.map((file) => html`<${File} ...${file} />`)}${containers.map(lastWords)}
      </div>
    <//>
  `;
}
