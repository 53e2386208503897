// What a change has changed, and the log of a pod or the output of a check that failed with it.

import { useFetched } from "../api.js";
import { Card, Problems, Refusals, html, refusalIn } from "../ui.js";
import { useContext, useEffect, useLayoutEffect, useState } from "../vendor/hooks.js";
import { File, TextDiff, differByLines } from "./history.js";

/** The operator stores a log a moment after its verdict. */
const LOG_DELAY_MILLIS = 3000;

/** Fetches the evidence for each `version`, and once more if a failure has no log yet. */
function useEvidence(path, version, hasFailed) {
  const [repeated, setRepeated] = useState();
  const result = useFetched(path, `${version} ${repeated}`);
  const lacksLog = hasFailed && result.data?.containers.length === 0;
  useEffect(() => {
    if (!lacksLog) return;
    const timer = setTimeout(setRepeated, LOG_DELAY_MILLIS, version);
    return () => clearTimeout(timer);
  }, [version, lacksLog]);
  return result;
}

/** Hands the refusals to the page, and returns the other problems. */
function useWithoutRefusals(problems) {
  const report = useContext(Refusals);
  const refusals = problems.filter(refusalIn);
  useLayoutEffect(() => {
    report(refusals);
    return () => report([]);
  }, [refusals.join()]);
  return problems.filter((text) => !refusalIn(text));
}

export function Evidence({ path, version, hasFailed, title, logTitle }) {
  const { data, error } = useEvidence(path, version, hasFailed);
  const { fields = [], files = [], pod, containers = [], notes = [] } = data ?? {};
  const problems = useWithoutRefusals([error, ...notes]);
  const compared = fields.filter((field) => field.values);
  const difference = [
    ...compared.map((field) => html`<${Field} ...${field} />`),
    ...files.map((file) => html`<${File} ...${file} />`),
  ];
  const logs = containers.map((container) => html`<${Log} pod=${pod} ...${container} />`);
  const card = (title, parts) =>
    parts.length > 0 && html`<${Card} title=${title}><div class="body stack">${parts}</div><//>`;
  return html`
    <${Problems} problems=${problems} />
    ${card(logTitle, logs)}
    ${card(title, difference)}
  `;
}

/** All fields of a change. Only their names are known if the two pod templates were not read. */
export const fieldsOf = (change, evidence) =>
  evidence?.fields.length ? evidence.fields : (change.fields ?? []).map((field) => ({ field }));

export function Field({ field, values }) {
  if (!values) return html`<${File} path=${field} change="changed" note="values are not shown" />`;
  if (differByLines(values)) return html`<${TextDiff} title=${field} texts=${values} />`;
  return html`
    <div class="file">
      <div class="row"><h3><code>${field}</code></h3></div>
      <pre><del>-${values[0]}</del><ins>+${values[1]}</ins></pre>
    </div>
  `;
}

const Log = ({ pod, name, log, message }) => html`
  <div class="file">
    <div class="row"><h3>${`Container ${name} in pod ${pod}`}</h3></div>
    <pre class="log" role="group" aria-label="Log of ${name}" tabindex="0">
      <span>${[log?.trimEnd(), message].filter(Boolean).join("\n")}</span>
    </pre>
  </div>
`;
