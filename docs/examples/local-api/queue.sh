#!/bin/sh
# Sends a message, receives one, processes it, and acknowledges it.
set -eu
queue=${QUORATE_URL:-http://localhost:8082}/v1/queues/mails

# With a name, the message is in the queue once, even if it is sent again after a lost response.
curl -sS --fail-with-body --retry 5 --json '{"payload": "to: all", "name": "order-7-paid"}' "$queue/messages"
echo
received=$(curl -sS --fail-with-body --json '{"wait": 30, "visibility": 60}' "$queue/receive")
receipt=$(echo "$received" | sed -n 's/.*"receipt":"\([^"]*\)".*/\1/p')
[ -n "$receipt" ] || exit 0
# The work is killed 3 s before another consumer can get the message.
left=$(($(echo "$received" | sed 's/.*"validFor":\([0-9]*\).*/\1/') - 3))
[ "$left" -gt 0 ]
timeout -s KILL "$left" echo "working on $received"
curl -sS --fail-with-body -X POST "$queue/$receipt/ack"
