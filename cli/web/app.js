// The frame, and the routes: #/KIND and #/configs/NAMESPACE/NAME/TAB.

import { takeToken, useFetched, useListened, useOutage } from "./api.js";
import { Icon, Problems, html } from "./ui.js";
import { useLayoutEffect, useRef } from "./vendor/hooks.js";
import { render } from "./vendor/preact.js";
import { Compare } from "./views/compare.js";
import { Config } from "./views/config.js";
import { Configs } from "./views/configs.js";
import { Counters, Locks, Queues } from "./views/coordination.js";

const PAGES = {
  configs: Configs,
  compare: Compare,
  locks: Locks,
  counters: Counters,
  queues: Queues,
};

/** The list has protected workloads too, whose owners need not know what a config is. */
const labelOf = (kind) => (kind === "configs" ? "overview" : kind);

function App() {
  const route = useListened("hashchange", () => location.hash);
  const [, asked, namespace, name, tab] = route.match(/^#[\w./-]*/)?.[0].split("/") ?? [];
  const kind = Object.hasOwn(PAGES, asked) ? asked : "configs";
  const path = name ? `configs/${namespace}/${name}` : kind;
  const outage = useOutage();
  const session = useFetched("session", outage).data;
  const main = useRef();
  useLayoutEffect(() => {
    document.title = `${name ?? labelOf(kind)} · Quorate`;
    main.current.focus({ preventScroll: true });
    scrollTo(0, 0);
  }, [path]);
  const link = (to) => html`
    <a href="#/${to}" class="kind" aria-current=${to === kind && "page"}>
      <${Icon} name=${to} />
      ${labelOf(to)}
    </a>
  `;
  const page = name
    ? html`<${Config} key=${path} ...${{ path, namespace, name, tab }} />`
    : html`<${PAGES[kind]} session=${session} />`;
  return html`
    <header class="side">
      <p class="brand">
        <img src="icon.svg" alt="" width="28" height="28" />
        Quorate
      </p>
      <nav aria-label="Kinds">${Object.keys(PAGES).map(link)}</nav>
      ${session && html`<${Session} ...${session} />`}
    </header>
    <main class="stack" tabindex="-1" ref=${main}>
      <${Problems} problems=${[outage]} />
      ${page}
    </main>
  `;
}

const Session = ({ server, namespace, namespaces, user }) => html`
  <dl>
    <div>
      <dt>API server</dt>
      <dd>${server}</dd>
    </div>
    <div>
      <dt>Namespace</dt>
      <dd>${namespace ?? (namespaces.join(", ") || "all")}</dd>
    </div>
    <div>
      <dt>User</dt>
      <dd>${user ?? "unknown"}</dd>
    </div>
  </dl>
`;

takeToken();
// A new token on the same port may belong to another cluster.
addEventListener("hashchange", () => takeToken() && location.reload());
render(html`<${App} />`, document.getElementById("app"));
