// Buttons and their confirmation. The plugin decides which are offered, and words their effect.

import { call, useFetched } from "../api.js";
import { Badge, Icon, Notice, Problems, html, noteOn, refusalIn, sentence } from "../ui.js";
import { useLayoutEffect, useRef, useState } from "../vendor/hooks.js";
import { evidencePath } from "./account.js";
import { Field, fieldsOf } from "./evidence.js";
import { File } from "./history.js";
import { WrittenChange } from "./values.js";

/** Few are primary, since the account's next step is seldom a command of the plugin. */
const ACTIONS = {
  resume: { label: "Resume", look: "primary" },
  retry: { label: "Retry", question: "Retry the change of" },
  allow: { label: "Allow", question: "Allow the change of" },
  unpin: { label: "Unpin" },
  promote: { label: "Promote" },
  forcePromote: { label: "Force promote", look: "danger" },
  pause: { label: "Pause" },
  undo: { label: "Undo", question: "Undo the change of", look: "danger" },
  abort: { label: "Abort", look: "danger" },
  rollback: { label: "Roll back", look: "danger" },
};
export const WORKLOAD_ACTIONS = {
  ...ACTIONS,
  forcePromote: { label: "Let through", question: "Let through the change of", look: "danger" },
  abort: { label: "Halt", question: "Halt the release of", look: "danger" },
};
/** Actions that give way to a milder one. */
const MILDER = { forcePromote: "promote" };
/** Actions that decide on a change as a whole, including its pod template. */
const VERDICTS = ["retry", "forcePromote", "abort"];

export function Buttons({ offers, rights, confirm, actions = ACTIONS }) {
  if (!rights.patch) return html`<${Badge}>Read-only<//>`;
  const has = (action) => offers.some(({ request }) => request.action === action);
  // A rollback has its button beside its revision.
  const isShown = ({ request: { action } }) => action !== "rollback" && !has(MILDER[action]);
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

/**
 * `confirm(offer)` opens the dialog. It keeps that offer and that status, whatever happens to the
 * config.
 */
export function useConfirmation(path, title, currentStatus, actions = ACTIONS) {
  const [{ offer, status, effect }, setState] = useState({});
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
    confirm: (offer) => setState({ offer, status: currentStatus }),
    dialog: html`
      ${offer && html`<${Dialog} ...${{ path, title, status, actions, offer, onEnd }} />`}
      <div role="status" class="toasts">${toast}</div>
    `,
  };
}

function Dialog({ path, title, status, actions, offer: { request, effect }, onEnd }) {
  const dialog = useRef();
  const [{ isSent, error }, setState] = useState({});
  useLayoutEffect(() => dialog.current.showModal(), []);
  const { label, question = label, look = "" } = actions[request.action];
  const query = new URLSearchParams(request);
  const preview = useFetched(`${path}/preview?${query}`);
  const change = status.workload && status.account?.change;
  const isRelease = VERDICTS.includes(request.action) && change?.fields?.length > 0;
  const pathOfEvidence = isRelease && evidencePath(path, status);
  const evidence = useFetched(pathOfEvidence);
  const isLoaded = [preview, ...(pathOfEvidence ? [evidence] : [])].every(
    ({ data, error }) => data || error,
  );
  // Nobody confirms before the warnings are shown.
  const isBusy = isSent || !isLoaded;
  const difference =
    isRelease && isLoaded
      ? html`<${Release} change=${change} preview=${preview} evidence=${evidence.data} />`
      : html`<${Preview} ...${isLoaded && preview} />`;
  async function send() {
    if (isBusy) return;
    setState({ isSent: true });
    const { data, error } = await call(`${path}/actions?${query}`, { method: "POST" });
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
        ${preview.data?.warnings.map((text) => html`<${Notice}>${sentence(text)}.<//>`)}
        ${difference}
        <${Problems} problems=${[error]} />
        <div class="row answers">
          <button autofocus disabled=${isSent} onClick=${() => dialog.current.close()}>
            Cancel
          </button>
          <button class="primary ${look}" aria-disabled=${isBusy} onClick=${send}>${label}</button>
        </div>
      </div>
    </dialog>
  `;
}

/** What a release changes in the pod template and in the files. */
function Release({ change, preview, evidence }) {
  // A retry also brings the edits that were made after the release.
  const all = [...(evidence?.files ?? []), ...(preview.data?.files ?? [])];
  const files = new Map(all.map((file) => [JSON.stringify(file), file])).values();
  const lacksFiles = change.sources?.length > 0 && !all.length;
  const hasSubstitute = preview.error || preview.data.missing || preview.data.keys;
  return html`
    <div class="preview" role="group" aria-label="What the release changes" tabindex="0">
      <div class="stack">
        <p class="muted">What the release changes:</p>
        ${fieldsOf(change, evidence).map((field) => html`<${Field} ...${field} />`)}
        ${[...files].map((file) => html`<${File} ...${file} />`)}
      </div>
    </div>
    ${lacksFiles && hasSubstitute && html`<${Preview} ...${preview} />`}
  `;
}

/** What an action would change. A user may have the right to act, and none to read the files. */
function Preview({ data, error = data?.missing }) {
  if (data?.keys) return html`<${WrittenChange} ...${data} />`;
  if (!data?.files.length) {
    const text = data ? "no file changes." : "loading the difference…";
    const refusal = refusalIn(error);
    const missing = error && `the difference is not shown: ${refusal ? noteOn([refusal]) : error}`;
    return html`<p class="preview muted">${sentence(missing ?? text)}</p>`;
  }
  return html`
    <div class="preview" role="group" aria-label="What changes in the files" tabindex="0">
      <div class="stack">${data.files.map((file) => html`<${File} ...${file} />`)}</div>
    </div>
  `;
}
