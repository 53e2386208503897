// Sends three messages, and processes them in batches. The work's AbortSignal fires 3 s before
// another consumer can get its message.
import { setTimeout as sleep } from "node:timers/promises";

const queue = `${process.env.QUORATE_URL ?? "http://localhost:8082"}/v1/queues/mails`;

async function ask(path, body = {}) {
  const answer = await fetch(`${queue}/${path}`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify(body),
  });
  if (!answer.ok) throw new Error((await answer.json()).detail);
  return answer.status === 204 ? undefined : answer.json();
}

async function work(payload, signal) {
  console.log("working on", JSON.parse(payload));
  await sleep(100, undefined, { signal }); // pass the signal to all that the work awaits
}

for (const n of [1, 2, 3]) await ask("messages", { payload: JSON.stringify({ n }) });
for (;;) {
  const asked = performance.now();
  const { messages } = await ask("receive", { max: 10, wait: 1, visibility: 60 });
  if (messages.length === 0) break;
  for (const { receipt, payload, validFor } of messages) {
    // The time of all messages in a batch runs at once.
    const left = Math.floor(asked + (validFor - 3) * 1000 - performance.now());
    if (left <= 0) continue;
    await work(payload, AbortSignal.timeout(left));
    await ask(`${receipt}/ack`);
  }
}
