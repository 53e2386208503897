// Raises a counter by compare-and-set, and tries again if another client was first.
const url = process.env.QUORATE_URL ?? "http://localhost:8082";

const ask = async (path, body) => {
  const answer = await fetch(`${url}/v1/counters/orders${path}`, body && {
    method: "POST",
    headers: { "content-type": "application/json", "idempotency-key": crypto.randomUUID() },
    body: JSON.stringify(body),
  });
  const result = await answer.json();
  // Another client was first.
  if (result.type?.endsWith(":mismatch")) return undefined;
  if (!answer.ok) throw new Error(result.detail);
  return result;
};

let done;
while (done === undefined) {
  const { value } = await ask("");
  done = await ask("/compare-and-set", { expected: value, new: value + 10 });
}
console.log(`from ${done.before} to ${done.value}`);
