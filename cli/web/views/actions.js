// Buttons and their confirmation. The plugin decides which are offered, and words their effect.

import { call } from "../api.js";
import { Badge, Icon, Problems, html, sentence } from "../ui.js";
import { useLayoutEffect, useRef, useState } from "../vendor/hooks.js";

const ACTIONS = {
  resume: { label: "Resume", look: "primary" },
  promote: { label: "Promote" },
  forcePromote: { label: "Force promote", look: "danger" },
  retry: { label: "Retry", look: "primary" },
  unpin: { label: "Unpin", look: "primary" },
  pause: { label: "Pause" },
  abort: { label: "Abort", look: "danger" },
  rollback: { label: "Roll back", look: "danger" },
};
/** None is primary, since the account's next step is seldom a command of the plugin. */
export const WORKLOAD_ACTIONS = {
  retry: { label: "Retry", question: "Retry the change of" },
  allow: { label: "Allow", question: "Allow the change of" },
  unpin: { label: "Unpin" },
  forcePromote: { label: "Let through", question: "Let through the change of", look: "danger" },
  undo: { label: "Undo", question: "Undo the change of", look: "danger" },
  abort: { label: "Halt", question: "Halt the release of", look: "danger" },
};
/** Actions that give way to a milder one. */
const MILDER = { forcePromote: "promote", rollback: "abort" };

export function Buttons({ offers, rights, confirm, actions = ACTIONS }) {
  if (!rights.patch) return html`<${Badge}>Read-only<//>`;
  const has = (action) => offers.some(({ request }) => request.action === action);
  const isShown = ({ request: { action, to } }) => action in actions && !to && !has(MILDER[action]);
  const place = ({ request }) => Object.keys(actions).indexOf(request.action);
  const shown = offers.filter(isShown).sort((one, other) => place(one) - place(other));
  const button = (offer) => {
    const { label, look } = actions[offer.request.action];
    return html`
      <button key=${label} class=${look} onClick=${() => confirm(offer)}>${label}</button>
    `;
  };
  return html`<div class="row" role="group" aria-label="Actions">${shown.map(button)}</div>`;
}

/** `confirm(offer)` opens the dialog. It keeps that offer, whatever happens to the config. */
export function useConfirmation(path, title, actions = ACTIONS) {
  const [{ offer, effect }, setState] = useState({});
  const toast =
    effect &&
    html`
      <div class="card toast">
        <${Icon} name="check" />
        <p>${sentence(effect)}</p>
        <button onClick=${() => setState({})}>Dismiss</button>
      </div>
    `;
  const onEnd = (effect) => setState({ effect });
  return {
    confirm: (offer) => setState({ offer }),
    dialog: html`
      ${offer && html`<${Dialog} ...${{ path, title, actions, offer, onEnd }} />`}
      <div role="status" class="toasts">${toast}</div>
    `,
  };
}

function Dialog({ path, title, actions, offer: { request, effect }, onEnd }) {
  const dialog = useRef();
  const [{ isSent, error }, setState] = useState({});
  useLayoutEffect(() => dialog.current.showModal(), []);
  const { label, question = label, look = "" } = actions[request.action];
  async function send() {
    if (isSent) return;
    setState({ isSent: true });
    const { data, error } = await call(`${path}/actions?${new URLSearchParams(request)}`, {
      method: "POST",
    });
    if (data) dialog.current?.close(data.effect);
    else setState({ error });
  }
  // A request that is sent cannot be cancelled.
  return html`
    <dialog
      ref=${dialog}
      class="card"
      aria-labelledby="question"
      aria-describedby="effect"
      onCancel=${(event) => isSent && event.preventDefault()}
      onClose=${(event) => onEnd(event.target.returnValue)}
    >
      <div class="stack">
        <h2 id="question">${question} ${title}?</h2>
        <p id="effect">${sentence(effect)}.</p>
        <${Problems} problems=${[error]} />
        <div class="row">
          <button autofocus disabled=${isSent} onClick=${() => dialog.current.close()}>
            Cancel
          </button>
          <button class="primary ${look}" aria-disabled=${isSent} onClick=${send}>${label}</button>
        </div>
      </div>
    </dialog>
  `;
}
