// Runs a job under the lock "nightly", held by a lease. If this program hangs or ends, the lock is
// released after the ttl.
const url = process.env.QUORATE_URL ?? "http://localhost:8082";

async function ask(method, path, body) {
  const headers = body ? { "content-type": "application/json" } : {};
  const answer = await fetch(url + path, { method, headers, body: body && JSON.stringify(body) });
  if (!answer.ok) throw new Error((await answer.json()).detail);
  return answer.status === 204 ? undefined : answer.json();
}

// Until then, the lock is certainly held. The first response may have taken long, so it does not count.
let until = 0;
const { lease, token, ttl } = await ask("POST", "/v1/locks/nightly", { wait: 60, ttl: 15 });
async function renew() {
  const asked = performance.now();
  const { validFor } = await ask("PUT", `/v1/locks/nightly/${lease}`);
  until = asked + validFor * 1000;
}
await renew();
const renewing = setInterval(() => renew().catch(() => (until = 0)), (ttl * 1000) / 3);
try {
  for (let step = 0; step < 3; step++) {
    if (until - performance.now() < 1000) throw new Error("the lock may end before this step");
    console.log(`step ${step} under token ${token}`);
  }
} finally {
  clearInterval(renewing);
  await ask("DELETE", `/v1/locks/nightly/${lease}`);
}
