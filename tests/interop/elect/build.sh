#!/bin/bash
# Builds the candidate for client-go's leader election once, into target/tools/bin. Prints its path.
set -euo pipefail
cd "$(dirname "$0")"
out=$(cd ../../.. && pwd)/target/tools/bin
mkdir -p "$out"
exec 9>"$out/.elect.lock"; flock 9 # one build at a time
want=$(cat ./*.go go.mod go.sum build.sh | sha256sum)
if [ "$(cat "$out/.elect" 2>/dev/null)" != "$want" ] || [ ! -x "$out/elect" ]; then
  ../../../hack/go.sh "client-go's leader election" "a minute" build -trimpath -buildvcs=false \
    -gcflags=all=-dwarf=false -ldflags="-s -w" -o "$out/elect" .
  echo "$want" >"$out/.elect"
fi
echo "$out/elect"
