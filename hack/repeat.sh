#!/bin/bash
# Repeats the tests on real clusters while all processors are busy, and counts the failures of each
# test.
#
#   repeat.sh TIMES [NAME…]     NAME: only tests whose names contain it
#
# `make repeat` builds the tests first. Finished runs are recorded in target/repeat, with the output
# of failed ones. When started again with the same programs and names, the script continues with the
# next run.
set -euo pipefail
cd "$(dirname "$0")/.."
times=${1:-}
[[ $times =~ ^[1-9][0-9]*$ ]] || { sed -n '5s/^# *//p' "$0" >&2; exit 2; }
shift
suite=target/debug/suite
messages=target/suite/messages.json
[ -x $suite ] && [ -e $messages ] || { echo "Nothing is built: make repeat builds it" >&2; exit 1; }

options=()
for package in tests tour cli faults sim-api-server; do options+=(--package quorate-$package); done
for name; do options+=(--filter "$name"); done
[ $# = 0 ] || options+=(--with-ignored quorate-tests)
# The leases of this test need a responsive machine.
[ $# != 0 ] || options+=(--skip holders_stop_before_their_successors_begin)
programs=$($suite --list "${options[@]}" $messages)
[ -n "$programs" ] || { echo "The last build has no end-to-end tests: make repeat" >&2; exit 1; }
# Runs of other programs or tests are counted separately.
key=$({ xargs -d '\n' sha256sum <<<"$programs"; cat hack/repeat.sh; printf '%s\n' "$@"; } |
  hack/cache.sh key)
runs=target/repeat/$key
mkdir -p "$runs"

busy=()
trap 'kill "${busy[@]}" 2>/dev/null || true' EXIT
for _ in $(seq "$(nproc)"); do
  # The loops end when this script ends for any reason.
  setpriv --pdeathsig KILL -- bash -c 'while :; do :; done' &
  busy+=($!)
done

for run in $(seq "$times"); do
  [ ! -e "$runs/$run.json" ] || { echo "run $run of $times: finished before"; continue; }
  start=$SECONDS
  status=0
  $suite "${options[@]}" --jobs 3 --threads "${AT_A_TIME:-6}" --report "$runs/$run.json" \
    --skipped target/skipped $messages >"$runs/$run.log" 2>&1 || status=$?
  echo "run $run of $times: $(tail -1 "$runs/$run.log"), $((SECONDS - start)) s"
  # Without a report, the test runner failed or was interrupted.
  [ -e "$runs/$run.json" ] || { cat "$runs/$run.log" >&2; exit 1; }
  if [ $status = 0 ]; then
    rm "$runs/$run.log"
  else
    echo "  its output: $runs/$run.log"
  fi
done

reports=()
for run in $(seq "$times"); do reports+=("$runs/$run.json"); done
$suite --tally "${reports[@]}"
