#!/bin/sh
# Runs a job under the lock "nightly". A watchdog renews the lock's lease, and kills the job before
# the lock can expire. `kubectl quorate lock run` does the same for any command.
set -eu
lock=${QUORATE_URL:-http://localhost:8082}/v1/locks/nightly

field() { sed -n "s/.*\"$1\":\"\{0,1\}\([^\",.}]*\).*/\1/p"; } # without a number's fraction
read_clock() { IFS=. read -r now _ </proc/uptime; }

# Moves the deadline to 3 s before the lock can expire, counted from before the request.
renew() {
    read_clock
    [ "$now" -lt "$deadline" ] || return 1
    valid_for=$(curl -fsS --max-time $((deadline - now)) -X PUT "$lease" | field validFor)
    [ -n "$valid_for" ] && deadline=$((now + valid_for - 3))
}

# Kills the descendants of a process, except for the watchdog. A stopped one starts no others.
kill_below() {
    # shellcheck disable=SC2013 # process ids are single words
    for child in $(grep -ls "^PPid:[[:space:]]*$1\$" /proc/[0-9]*/status | cut -d/ -f3); do
        if [ "$child" != "$watchdog" ] && kill -STOP "$child" 2>/dev/null; then
            (kill_below "$child")
            kill -KILL "$child" 2>/dev/null || true
        fi
    done
}

granted=$(curl -sS --fail-with-body --max-time 75 --json '{"wait": 60, "ttl": 15}' "$lock") ||
    { echo "no lock: $granted" >&2 && exit 1; }
lease=$lock/$(echo "$granted" | field lease)
token=$(echo "$granted" | field token)

# A grant after a wait may have little time left, until the sidecar has renewed it.
while read_clock; do
    deadline=$((now + 10))
    renew
    read_clock
    [ $((deadline - now)) -lt 4 ] || break
    sleep 1
done

trap 'exit 1' INT TERM
(
    read -r watchdog _ </proc/self/stat
    while sleep 1 && kill -0 $$ && renew; do :; done
    echo "the lock is lost: the job is killed" >&2
    # The script heeds the signal once its current command has ended.
    kill $$ && kill_below $$
) >/dev/null &
watchdog=$!
trap 'kill -KILL "$watchdog" 2>/dev/null || true; kill_below $$
    curl -fs --max-time 2 -X DELETE "$lease" || true' EXIT

echo "working under token $token"
