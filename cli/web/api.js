// Calls the plugin (cli/src/commands/dashboard/api.rs).

import { useEffect, useLayoutEffect, useRef, useState } from "./vendor/hooks.js";

const RETRY_MILLIS = 2000;
const FOLLOW_MILLIS = 5000;
const PING_MILLIS = 10_000;
/** How many outages of the API server have ended. */
let outages = 0;

/** Moves the token out of the address bar. Unlike a cookie, storage is private to this port. */
export function takeToken() {
  const token = location.hash.match(/^#token=(\w+)$/)?.[1];
  if (!token) return false;
  localStorage.setItem("token", token);
  history.replaceState(null, "", "#/configs");
  return true;
}

async function request(path, options) {
  const headers = { authorization: `Bearer ${localStorage.getItem("token")}` };
  const response = await fetch(`/api/${path}`, { ...options, headers });
  if (!response.ok) throw new Error(await response.text());
  return response;
}

const describe = (error) =>
  error instanceof TypeError
    ? "no connection to the plugin: check that `kubectl quorate dashboard` still runs"
    : error.message;

/** Returns `{data}` or `{error}`. */
export async function call(path, options) {
  try {
    return { data: await (await request(path, options)).json() };
  } catch (error) {
    return { error: describe(error) };
  }
}

/**
 * Fetches a document, and again when `version` changes or an outage ends. If it `follows`, it also
 * does so after a pause, which grows with the time that the answer takes. Without a path, there is
 * no request.
 */
export function useFetched(path, version, { follows = false } = {}) {
  const [result, setResult] = useState({});
  const epoch = useListened("recovered", () => outages);
  useEffect(() => {
    if (!path) return;
    const end = new AbortController();
    let timer;
    async function load() {
      const start = Date.now();
      const result = await call(path, { signal: end.signal });
      if (end.signal.aborted) return;
      setResult({ ...result, path });
      if (follows) timer = setTimeout(load, Math.max(FOLLOW_MILLIS, 10 * (Date.now() - start)));
    }
    load();
    return () => {
      end.abort();
      clearTimeout(timer);
    };
  }, [path, version, epoch]);
  return result.path === path ? result : {};
}

/** The same for a document that can change without a new status. A hidden tab asks for nothing. */
export function useFollowed(path, version) {
  const isHidden = useListened("visibilitychange", () => document.hidden);
  return useFetched(path, `${version} ${isHidden}`, { follows: !isHidden });
}

async function follow(path, signal, show) {
  const { body } = await request(path, { signal });
  const reader = body.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = ""; ;) {
    const { value, done } = await reader.read();
    if (done) throw new TypeError("the stream has ended");
    const lines = (rest + value).split("\n");
    rest = lines.pop();
    if (lines.length) show(JSON.parse(lines.at(-1)));
  }
}

/** Follows a stream of documents. After an error, the last one stays beside `problems`. */
export function useLive(path) {
  const [{ data, error }, setResult] = useState({});
  // A browser has six connections for all tabs, so hidden ones give theirs back.
  const isHidden = useListened("visibilitychange", () => document.hidden);
  const epoch = useListened("recovered", () => outages);
  useEffect(() => {
    if (isHidden) return;
    const end = new AbortController();
    const connect = () =>
      follow(path, end.signal, (data) => setResult({ data })).catch((error) => {
        if (end.signal.aborted) return;
        setResult(({ data }) => ({ data, error: describe(error) }));
        setTimeout(connect, RETRY_MILLIS);
      });
    connect();
    return () => end.abort();
  }, [path, isHidden, epoch]);
  return { data, problems: error ? [error] : (data?.problems ?? []) };
}

/** Returns what `read` gives, and draws again when that differs at an event of the window. */
export function useListened(event, read) {
  const [, redraw] = useState();
  const last = useRef();
  last.current = { read, value: read() };
  useLayoutEffect(() => {
    const check = () => last.current.read() !== last.current.value && redraw({});
    addEventListener(event, check);
    return () => removeEventListener(event, check);
  }, []);
  return last.current.value;
}

/** Returns why the API server cannot be reached, if so. */
export function useOutage() {
  const [problem, setProblem] = useState();
  useEffect(() => {
    async function ping(hadProblem) {
      const { data, error } = await call("ping");
      setProblem(data?.problem);
      const problem = error ?? data.problem;
      // The old watches may be dead without knowing it.
      if (hadProblem && !problem) {
        outages++;
        dispatchEvent(new Event("recovered"));
      }
      setTimeout(ping, problem ? RETRY_MILLIS : PING_MILLIS, problem);
    }
    ping();
  }, []);
  return problem;
}
