#!/bin/bash
# Runs `go` and prints its progress every 30 s, because go itself prints nothing for minutes.
#
#   go.sh WHAT TIME ARGUMENT…     what is built, and how long it takes on a machine that never did
set -euo pipefail
what=$1 time=$2
shift 2
command -v go >/dev/null || {
  echo "$what is built with Go, which is not on the PATH: install Go 1.27 or newer" >&2
  exit 1
}
log=$(mktemp)
# Background processes ignore Ctrl-C, so the script ends this one itself.
trap 'rm -f "$log"; [ -z "${build:-}" ] || kill "$build" 2>/dev/null || true' EXIT
echo "Building $what, once: about $time" >&2
start=$SECONDS
# Three times, because go does not repeat a failed download.
for pause in 0 5 20; do
  sleep $pause
  # The compiler takes a tenth less time when it collects its garbage less often.
  CGO_ENABLED=0 GOGC=${GOGC:-400} go "$1" -v "${@:2}" >"$log" 2>&1 &
  build=$!
  while kill -0 $build 2>/dev/null; do
    sleep 1
    seconds=$((SECONDS - start))
    [ $((seconds % 30)) -ne 0 ] || [ $seconds = 0 ] ||
      echo "  … $what: $(grep -vc '^go: ' "$log" || true) packages compiled, $seconds s" >&2
  done
  status=0
  wait $build || status=$?
  build=
  # Not if it was killed, nor after errors of the compiler, which begin with a line with #.
  { [ $status = 1 ] && ! grep -q '^# ' "$log"; } || break
done
if [ $status = 0 ]; then
  echo "Built $what in $((SECONDS - start)) s" >&2
else
  # Lines with only a package's name are progress messages.
  { grep -E '[ :]' "$log" || cat "$log"; } | tail -40 >&2
fi
exit $status
