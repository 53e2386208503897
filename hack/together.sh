#!/bin/bash
# Runs commands at the same time, and fails if one of them fails. Waits for all of them. When the
# script is interrupted, ends them all.
set -uo pipefail
# Each command has its own process group, so that its children can be ended too.
set -m
# The commands must not inherit the variables of a surrounding make.
unset MAKEFLAGS MFLAGS MAKELEVEL
pids=()
end() {
  for pid in "${pids[@]}"; do kill -- "-$pid" 2>/dev/null; done
  exit 130
}
trap end INT TERM HUP
for command; do
  bash -c "$command" &
  pids+=($!)
done
status=0
for pid in "${pids[@]}"; do wait "$pid" || status=1; done
exit $status
