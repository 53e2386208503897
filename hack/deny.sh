#!/bin/bash
# Fetches or builds cargo-deny once per machine. Prints its path.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
version=0.19.0 # as in prebuilt.txt
case ${1:-} in
  build) # FOLDER, for cache.sh
    echo "Building cargo-deny $version, once: two or three minutes" >&2
    ${CARGO:-cargo} install --locked --quiet --root "$2" "cargo-deny@$version"
    exit
    ;;
  check) # FOLDER, for cache.sh
    "$2/bin/cargo-deny" --version
    exit
    ;;
esac
if folder=$("$here/prebuilt.sh" cargo-deny); then
  echo "$folder/cargo-deny"
  exit
fi
key=$({ echo "$version"; rustc -vV; } | "$here/cache.sh" key)
folder=$("$here/cache.sh" tool cargo-deny "$key" "$here/deny.sh")
deny=$(cd "$here/.." && pwd)/target/tools/bin/cargo-deny
"$here/cache.sh" link "$folder/bin/cargo-deny" "$deny"
echo "$deny"
