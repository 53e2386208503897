// Runs a job under the lock "nightly". The job's AbortSignal fires before the lock can expire.
import { setTimeout as sleep } from "node:timers/promises";

const url = process.env.QUORATE_URL ?? "http://localhost:8082";
const graceMs = 3000; // the time that the job has for stopping

async function ask(method, path, seconds, body) {
  const answer = await fetch(`${url}/v1/locks/${path}`, {
    method,
    headers: { "content-type": "application/json" },
    body: body && JSON.stringify(body),
    signal: AbortSignal.timeout(seconds * 1000),
  });
  if (!answer.ok) throw new Error((await answer.json()).detail);
  return answer.status === 204 ? undefined : answer.json();
}

// Returns for how many milliseconds the job may go on. validFor counts from before the request.
async function renew(lease) {
  const asked = performance.now();
  const { validFor } = await ask("PUT", lease, 15);
  return asked + validFor * 1000 - graceMs - performance.now();
}

async function withLock(name, job) {
  const granted = await ask("POST", name, 75, { wait: 60, ttl: 15 });
  const lease = `${name}/${granted.lease}`;
  const ended = new AbortController();
  const { signal } = ended;
  const lose = (cause) => ended.abort(new Error("the lock is lost", { cause }));
  let left, deadline, alarm;
  // A grant after a wait may have little time left, until the sidecar has renewed it.
  while ((left = await renew(lease)) < 2000) await sleep(200);
  async function keep() {
    while (!signal.aborted) {
      clearTimeout(alarm);
      alarm = setTimeout(lose, left);
      deadline = performance.now() + left;
      await sleep(1000, undefined, { signal });
      left = await renew(lease);
    }
  }
  // No timer fires while the event loop is blocked, so this asks the clock.
  function check() {
    if (performance.now() >= deadline) lose();
    signal.throwIfAborted();
  }
  keep().catch(lose);
  try {
    await job({ token: granted.token, signal, check });
    check();
  } finally {
    ended.abort();
    clearTimeout(alarm);
    await ask("DELETE", lease, 2).catch(() => console.error("the lock is left to expire"));
  }
}

await withLock("nightly", async ({ token, signal, check }) => {
  for (let step = 0; step < 3; step++) {
    check();
    console.log(`step ${step} under token ${token}`);
    await sleep(100, undefined, { signal }); // pass the signal to all that the job awaits
  }
});
