#!/bin/sh
# Works under a lock and on a message once the file /go exists, and prints a word for each step of
# that work. It stops before the time is over that the sidecar has last granted.

# How long a message is safe after an extension by 15 s, whose answer names no time.
EXTENSION=14

field() { sed -n "s/.*\"$1\":\"\([^\"]*\)\".*/\1/p"; }
clock() { cut -d. -f1 /proc/uptime; }

# ask METHOD PATH BODY
ask() {
    {
        printf '%s %s HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n' "$1" "$2"
        printf 'Content-Type: application/json\r\nContent-Length: %s\r\n\r\n%s' "${#3}" "$3"
        sleep 1
    } | timeout 2 nc 127.0.0.1 8082
}

# work WORD METHOD PATH BODY: the request renews the grant.
work() {
    deadline=0
    while :; do
        asked_at=$(clock)
        answer=$(ask "$2" "$3" "$4")
        valid_for=$(echo "$answer" | sed -n 's/.*"validFor":\([0-9]*\).*/\1/p')
        case $answer in
            'HTTP/1.1 20'*) deadline=$((asked_at + ${valid_for:-$EXTENSION} - 1)) ;;
        esac
        [ "$(clock)" -lt "$deadline" ] || return 0
        echo "$1"
    done
}

until [ -e /go ]; do sleep 1; done
while :; do
    lease=$(ask POST /v1/locks/nightly '{"ttl": 15}' | field lease)
    [ -z "$lease" ] || work lock PUT "/v1/locks/nightly/$lease" ''
done &
queue=/v1/queues/mails
while :; do
    ask POST $queue/messages '{"payload": "to: all", "name": "only"}' >/dev/null
    receipt=$(ask POST $queue/receive '{"visibility": 15}' | field receipt)
    [ -z "$receipt" ] || work message POST "$queue/$receipt/extend" '{"visibility": 15}'
done
