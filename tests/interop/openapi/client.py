"""Takes a lock, counts and works a queue, with the client that run.sh has generated."""

import sys

from quorate import Client, models
from quorate.api.default import (
    acknowledge_message,
    acquire_lock,
    add_to_counter,
    get_counter,
    get_lock,
    peek_messages,
    receive_messages,
    release_lock,
    renew_lock,
    send_message,
)

client = Client(sys.argv[1], raise_on_unexpected_status=True)


def call(operation, status, *path, **more):
    response = operation.sync_detailed(*path, client=client, **more)
    assert response.status_code == status, response
    return response.parsed


lease = call(acquire_lock, 201, "job", body=models.Acquire(ttl=600), quorate_container="worker")
assert call(acquire_lock, 409, "job", body=models.Acquire()).type_.endswith(":lock-busy")
assert [holder.container for holder in call(get_lock, 200, "job").holders] == ["worker"]
assert call(renew_lock, 200, "job", lease.lease).token == lease.token
call(release_lock, 204, "job", lease.lease)
assert call(acquire_lock, 201, "job", body=models.Acquire()).token > lease.token

for _ in range(2):
    added = call(add_to_counter, 200, "orders", body=models.Add(by=3), idempotency_key="order-7")
    assert (added.before, added.value) == (0, 3)
assert call(get_counter, 200, "orders").value == 3
assert "create it first" in call(get_counter, 404, "none").detail

sent = call(send_message, 201, "mails", body=models.Send(payload="to: all"))
[message] = call(receive_messages, 200, "mails", body=models.Receive(wait=50)).messages
assert (message.id, message.payload) == (sent.id, "to: all")
call(acknowledge_message, 204, "mails", message.receipt)
assert call(peek_messages, 200, "mails").messages == []
